// Package process runs a broker, or another long-running program, as a child process
// with a log file. It does not import testing, because `pawl bench` uses it too.
package process

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// logPollInterval is the delay between two searches of the log.
const logPollInterval = 10 * time.Millisecond

var errNotReady = errors.New("the broker is not ready")

// Process is one run of a program. Any goroutine may call its methods.
type Process struct {
	cmd     *exec.Cmd
	logPath string
	exited  chan struct{}
	exitErr error // the result of cmd.Wait, set before exited is closed
}

// Start starts cmd. The log file receives its standard error, and its standard output
// unless cmd.Stdout is set. On Linux the process is killed when its parent exits.
func Start(cmd *exec.Cmd, logPath string) (*Process, error) {
	log, err := os.Create(logPath)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	if cmd.Stdout == nil {
		cmd.Stdout = log
	}
	cmd.Stderr = log
	cmd.SysProcAttr = attributes()
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p := &Process{cmd: cmd, logPath: logPath, exited: make(chan struct{})}
	go func() {
		p.exitErr = cmd.Wait()
		close(p.exited)
	}()
	return p, nil
}

// PID returns the process id, which another process may have once this one has exited.
func (p *Process) PID() int { return p.cmd.Process.Pid }

// Exited returns a channel that is closed when the process has exited.
func (p *Process) Exited() <-chan struct{} { return p.exited }

// Running reports whether the process has not exited. A paused process is running.
func (p *Process) Running() bool {
	select {
	case <-p.exited:
		return false
	default:
		return true
	}
}

// Signal sends a signal. It fails if the process has exited.
func (p *Process) Signal(sig os.Signal) error { return p.cmd.Process.Signal(sig) }

// Wait waits for the exit. It returns nil if the exit code is 0.
func (p *Process) Wait() error {
	<-p.exited
	return p.exitErr
}

// ExitCode waits for the exit. It returns -1 if a signal ended the process.
func (p *Process) ExitCode() int {
	<-p.exited
	return p.cmd.ProcessState.ExitCode()
}

// Kill sends SIGKILL, unless the process has exited, and waits for the exit.
func (p *Process) Kill() {
	p.cmd.Process.Kill() // fails only if it has exited
	<-p.exited
}

// Stop sends SIGTERM, and SIGKILL if the process still runs after timeout. It returns
// the result of Wait.
func (p *Process) Stop(timeout time.Duration) error {
	p.Signal(syscall.SIGTERM) // Wait reports an earlier exit
	killTimer := time.AfterFunc(timeout, p.Kill)
	defer killTimer.Stop()
	return p.Wait()
}

// Log returns the output so far.
func (p *Process) Log() (string, error) {
	log, err := os.ReadFile(p.logPath)
	return string(log), err
}

// Lines returns the complete lines of the log that contain text.
func (p *Process) Lines(text string) (string, error) {
	log, err := p.Log()
	var found strings.Builder
	for line := range strings.Lines(log) {
		if strings.HasSuffix(line, "\n") && strings.Contains(line, text) {
			found.WriteString(line)
		}
	}
	return found.String(), err
}

// Tail returns the end of the log for an error message, or why it cannot be read.
func (p *Process) Tail(maxBytes int) string {
	log, err := p.Log()
	if err != nil {
		return err.Error()
	}
	return log[max(0, len(log)-maxBytes):]
}

// Await polls condition until it returns nil. It fails with the last error of
// condition when the process exits or ctx ends.
func (p *Process) Await(ctx context.Context, interval time.Duration, condition func() error) error {
	for {
		running := p.Running() // read first, so that condition sees the last output
		err := condition()
		if err == nil {
			return nil
		}
		if !running {
			return fmt.Errorf("%s ended (%v): %w", filepath.Base(p.cmd.Path), p.cmd.ProcessState, err)
		}
		select {
		case <-time.After(interval):
		case <-p.exited:
		case <-ctx.Done():
			return fmt.Errorf("%w: %w", ctx.Err(), err)
		}
	}
}

// AwaitLines waits until Lines finds a line, and returns its result.
func (p *Process) AwaitLines(ctx context.Context, text string) (lines string, err error) {
	err = p.Await(ctx, logPollInterval, func() (err error) {
		lines, err = p.Lines(text)
		if err == nil && lines == "" {
			return fmt.Errorf("no line of the log contains %q", text)
		}
		return err
	})
	return lines, err
}

// AwaitReady waits until `pawl serve` has printed the line "ready", which means that it accepts requests.
// It fails if the process has exited, even after printing the line. The log must have the standard output.
func (p *Process) AwaitReady(ctx context.Context) error {
	return p.Await(ctx, logPollInterval, func() error {
		log, err := p.Log()
		if err != nil {
			return err
		}
		if !p.Running() || !strings.Contains("\n"+log, "\nready\n") {
			return errNotReady
		}
		return nil
	})
}
