package dev

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"sync"
	"syscall"
	"time"
)

// process is a node that was started.
type process struct {
	index  int
	cmd    *exec.Cmd
	stdout io.Reader
	stderr *lineWriter
	ready  bool // it has printed "ready"
}

// processExit reports the exit of a process.
type processExit struct {
	node int
	err  error // nil if clean shutdown
}

func (e processExit) reason() string {
	if e.err == nil {
		return "clean shutdown"
	}
	return e.err.Error()
}

func startProcess(program string, args []string, index int, log *prefixedLog) (*process, error) {
	p := &process{index: index, cmd: exec.Command(program, args...), stderr: log.nodeWriter(index + 1)}
	p.cmd.SysProcAttr = attributes()
	p.cmd.Stderr = p.stderr
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.stdout = out
	return p, p.cmd.Start()
}

// watch reports when the process becomes ready and when it exits.
func (p *process) watch(ready chan<- int, exited chan<- processExit) {
	for s := bufio.NewScanner(p.stdout); s.Scan(); {
		if s.Text() == "ready" {
			ready <- p.index
		}
	}
	err := p.cmd.Wait()
	p.stderr.flush()
	if err != nil {
		err = fmt.Errorf("node %d: %w", p.index+1, err)
	}
	exited <- processExit{p.index, err}
}

// stop requests a clean shutdown.
func (p *process) stop() { p.cmd.Process.Signal(syscall.SIGTERM) }

func (p *process) kill() { p.cmd.Process.Signal(os.Kill) }

// prefixedLog interleaves the output of several processes by whole lines, each prefixed with its source.
type prefixedLog struct {
	mu         sync.Mutex
	w          io.Writer
	quietUntil time.Time // routineLines are dropped before this time
}

// routineLines matches what the nodes log in every start, during which some dial peers that do not listen yet.
var routineLines = regexp.MustCompile(`^time=\S+ level=(INFO |WARN msg="cannot connect to peer" .*connection refused)`)

func (p *prefixedLog) endQuietWithin(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if end := time.Now().Add(d); end.Before(p.quietUntil) {
		p.quietUntil = end
	}
}

// printf logs a line from pawl dev itself.
func (p *prefixedLog) printf(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintf(p.w, "dev    | "+format+"\n", args...)
}

func (p *prefixedLog) nodeWriter(node int) *lineWriter {
	return &lineWriter{log: p, prefix: fmt.Sprintf("node %d | ", node)}
}

// lineWriter is the line-buffered writer of one process.
type lineWriter struct {
	log     *prefixedLog
	prefix  string
	partial []byte // the incomplete last line
}

// maxLineBytes is the size at which an incomplete line is flushed.
const maxLineBytes = 64 << 10 // bytes

// Write implements io.Writer.
func (l *lineWriter) Write(p []byte) (int, error) {
	l.partial = append(l.partial, p...)
	for {
		i := bytes.IndexByte(l.partial, '\n')
		if i < 0 && len(l.partial) < maxLineBytes {
			return len(p), nil
		}
		if i < 0 {
			l.flush()
			return len(p), nil
		}
		l.writeLine(l.partial[:i])
		l.partial = append(l.partial[:0], l.partial[i+1:]...)
	}
}

// flush writes the incomplete last line.
func (l *lineWriter) flush() {
	if len(l.partial) > 0 {
		l.writeLine(l.partial)
		l.partial = l.partial[:0]
	}
}

func (l *lineWriter) writeLine(text []byte) {
	l.log.mu.Lock()
	defer l.log.mu.Unlock()
	if time.Now().Before(l.log.quietUntil) && routineLines.Match(text) {
		return
	}
	fmt.Fprintf(l.log.w, "%s%s\n", l.prefix, text)
}
