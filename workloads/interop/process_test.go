//go:build interop

package interop

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/pawlbroker/pawl/workloads/internal/testcluster"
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

// await is testcluster.Await for a condition that needs the process to run.
func (p *process) await(condition func() error) {
	p.t.Helper()
	testcluster.Await(p.t, func() error {
		select {
		case <-p.exited:
			p.t.Fatalf("%s ended: %v", p.cmd.Path, p.cmd.ProcessState)
		default:
		}
		return condition()
	})
}
