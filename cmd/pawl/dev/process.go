package dev

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
)

// process is a node that was started.
type process struct {
	index int
	cmd   *exec.Cmd
	out   io.Reader
	lines *line
	ready bool // it has printed "ready"
}

// processExit reports the exit of a process.
type processExit struct {
	node int
	err  error // nil if clean shutdown
}

func (d processExit) why() string {
	if d.err == nil {
		return "clean shutdown"
	}
	return d.err.Error()
}

func start(program string, args []string, index int, log *prefixedLog) (*process, error) {
	p := &process{index: index, cmd: exec.Command(program, args...), lines: log.of(index + 1)}
	p.cmd.SysProcAttr = attributes()
	p.cmd.Stderr = p.lines
	out, err := p.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	p.out = out
	return p, p.cmd.Start()
}

// watch reports when the process becomes ready and when it exits.
func (p *process) watch(ready chan<- int, ended chan<- processExit) {
	for s := bufio.NewScanner(p.out); s.Scan(); {
		if s.Text() == "ready" {
			ready <- p.index
		}
	}
	err := p.cmd.Wait()
	p.lines.flush()
	if err != nil {
		err = fmt.Errorf("node %d: %w", p.index+1, err)
	}
	ended <- processExit{p.index, err}
}

// stop requests a clean shutdown.
func (p *process) stop() { p.cmd.Process.Signal(syscall.SIGTERM) }

func (p *process) kill() { p.cmd.Process.Signal(os.Kill) }

// prefixedLog interleaves the output of several processes by whole lines, each prefixed with its source.
type prefixedLog struct {
	mu sync.Mutex
	w  io.Writer
}

// say logs a line from pawl dev itself.
func (p *prefixedLog) say(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	fmt.Fprintf(p.w, "dev    | "+format+"\n", args...)
}

func (p *prefixedLog) of(node int) *line {
	return &line{to: p, prefix: fmt.Sprintf("node %d | ", node)}
}

// line is the line-buffered writer of one process.
type line struct {
	to     *prefixedLog
	prefix string
	begun  []byte // the incomplete last line
}

// maxLine is the size at which an incomplete line is flushed.
const maxLine = 64 << 10 // bytes

// Write implements io.Writer.
func (l *line) Write(p []byte) (int, error) {
	l.begun = append(l.begun, p...)
	for {
		i := bytes.IndexByte(l.begun, '\n')
		if i < 0 && len(l.begun) < maxLine {
			return len(p), nil
		}
		if i < 0 {
			l.flush()
			return len(p), nil
		}
		l.write(l.begun[:i])
		l.begun = append(l.begun[:0], l.begun[i+1:]...)
	}
}

// flush writes the incomplete last line.
func (l *line) flush() {
	if len(l.begun) > 0 {
		l.write(l.begun)
		l.begun = l.begun[:0]
	}
}

func (l *line) write(text []byte) {
	l.to.mu.Lock()
	defer l.to.mu.Unlock()
	fmt.Fprintf(l.to.w, "%s%s\n", l.prefix, text)
}
