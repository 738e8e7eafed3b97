//go:build interop

package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// process is a program that runs until it is killed or the test ends.
type process struct {
	t      *testing.T
	cmd    *exec.Cmd
	exited chan struct{}
}

// startProcess logs stderr, and stdout unless the caller has taken it.
func startProcess(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	log, err := os.CreateTemp(t.ArtifactDir(), filepath.Base(cmd.Path)+"-*.log")
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	if cmd.Stderr = log; cmd.Stdout == nil {
		cmd.Stdout = log
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p := &process{t: t, cmd: cmd, exited: make(chan struct{})}
	go func() {
		cmd.Wait() // the result is in cmd.ProcessState
		close(p.exited)
	}()
	t.Cleanup(func() {
		p.kill()
		if text, _ := os.ReadFile(log.Name()); t.Failed() {
			t.Logf("end of %s:\n%s", log.Name(), tail(string(text)))
		}
	})
	return p
}

func (p *process) kill() {
	p.cmd.Process.Kill() // fails if it has exited
	<-p.exited
}

// await polls condition until it returns nil, and fails the test if the process ends.
func (p *process) await(condition func() error) {
	p.t.Helper()
	const limit = 10 * time.Minute // Spark takes minutes to start on a busy machine
	timeout := time.After(limit)
	for err := condition(); err != nil; err = condition() {
		select {
		case <-time.After(250 * time.Millisecond):
		case <-p.exited:
			p.t.Fatalf("%s ended (%v): %v", p.cmd.Path, p.cmd.ProcessState, err)
		case <-timeout:
			p.t.Fatalf("after %v: %v", limit, err)
		}
	}
}
