package harness

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"sync"
	"syscall"
)

// Process is one run of a node, from its start to its exit.
type Process interface {
	Stdin() io.Writer
	Stdout() io.Reader
	// Kill ends the process abruptly, which closes its standard output.
	Kill() error
	// Pause suspends the process, and Resume continues it.
	Pause() error
	Resume() error
	// Wait blocks until the process has exited. It is called once, after Stdout has been
	// read to EOF.
	Wait() error
}

// Launcher starts a process for a node. A node keeps its name across restarts, so that it
// finds its data.
type Launcher func(name string) (Process, error)

// command is a child process.
type command struct {
	cmd    *exec.Cmd
	stdin  io.WriteCloser
	stdout io.Reader
}

// Command returns a Launcher of child processes. It calls newCmd for each start. The
// command's Stdin and Stdout must be unset.
func Command(newCmd func(name string) *exec.Cmd) Launcher {
	return func(name string) (Process, error) {
		cmd := newCmd(name)
		stdin, err := cmd.StdinPipe()
		if err != nil {
			return nil, err
		}
		stdout, err := cmd.StdoutPipe()
		if err != nil {
			return nil, err
		}
		if err := cmd.Start(); err != nil {
			return nil, err
		}
		return &command{cmd, stdin, stdout}, nil
	}
}

func (c *command) Stdin() io.Writer  { return c.stdin }
func (c *command) Stdout() io.Reader { return c.stdout }
func (c *command) Kill() error       { return c.cmd.Process.Kill() }
func (c *command) Pause() error      { return c.cmd.Process.Signal(syscall.SIGSTOP) }
func (c *command) Resume() error     { return c.cmd.Process.Signal(syscall.SIGCONT) }

func (c *command) Wait() error {
	err := c.cmd.Wait()
	if errors.Is(err, os.ErrProcessDone) {
		return nil
	}
	return err
}

// goroutineProcess is a node that runs in a goroutine. Pause has no effect on it.
type goroutineProcess struct {
	stdin   *io.PipeWriter
	stdout  *io.PipeReader
	closers []io.Closer
	once    sync.Once
	ended   chan struct{}
}

// InProcess returns a Launcher of nodes that run in this process. It calls serve for each
// start, and serve must return when its input ends.
func InProcess(serve func(name string, in io.Reader, out io.Writer)) Launcher {
	return func(name string) (Process, error) {
		inR, inW := io.Pipe()
		outR, outW := io.Pipe()
		p := &goroutineProcess{stdin: inW, stdout: outR, closers: []io.Closer{inR, inW, outW}, ended: make(chan struct{})}
		go func() {
			defer close(p.ended)
			serve(name, inR, outW)
			p.Kill()
		}()
		return p, nil
	}
}

func (p *goroutineProcess) Stdin() io.Writer  { return p.stdin }
func (p *goroutineProcess) Stdout() io.Reader { return p.stdout }
func (p *goroutineProcess) Pause() error      { return nil }
func (p *goroutineProcess) Resume() error     { return nil }

func (p *goroutineProcess) Kill() error {
	p.once.Do(func() {
		for _, c := range p.closers {
			c.Close()
		}
	})
	return nil
}

func (p *goroutineProcess) Wait() error {
	<-p.ended
	return nil
}
