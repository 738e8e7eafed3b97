//go:build unix

package process

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// shell runs a script whose standard input stays open, so that `read` blocks.
func shell(t *testing.T, script string) *Process {
	t.Helper()
	cmd := exec.Command("sh", "-c", script)
	if _, err := cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	p, err := Start(cmd, filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return p
}

func TestStop(t *testing.T) {
	for _, c := range []struct {
		name, trap string
		timeout    time.Duration
		code       int
	}{
		{"clean", "exit 0", time.Hour, 0},
		{"failure", "exit 3", time.Hour, 3},
		{"SIGTERM is ignored", "", time.Millisecond, -1},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := shell(t, "trap '"+c.trap+"' TERM; echo ready; while :; do sleep 0.01; done")
			if err := p.AwaitReady(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := p.Stop(c.timeout); (err == nil) != (c.code == 0) || p.ExitCode() != c.code {
				t.Errorf("Stop: %v, exit code %d, want %d", err, p.ExitCode(), c.code)
			}
			if p.Running() || p.Signal(syscall.SIGTERM) == nil {
				t.Error("the process still runs")
			}
		})
	}
}

func TestAwaitReadyFailsAfterAnExit(t *testing.T) {
	p := shell(t, "echo ready; echo bad setting >&2; exit 2")
	p.Wait()
	if err := p.AwaitReady(t.Context()); !errors.Is(err, errNotReady) || !strings.Contains(err.Error(), "exit status 2") {
		t.Errorf("AwaitReady: %v", err)
	}
	if got := p.Tail(8); got != "setting\n" {
		t.Errorf("Tail: %q", got)
	}
	if got, err := p.AwaitLines(t.Context(), "bad"); got != "bad setting\n" || err != nil {
		t.Errorf("AwaitLines: %q, %v", got, err)
	}
}

func TestOnlyWholeLinesMatch(t *testing.T) {
	p := shell(t, `printf 'msg=ready\nmsg=rea'; read line`)
	if got, err := p.AwaitLines(t.Context(), "msg="); got != "msg=ready\n" || err != nil {
		t.Errorf("AwaitLines: %q, %v", got, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := p.AwaitReady(ctx); !errors.Is(err, context.Canceled) || !errors.Is(err, errNotReady) {
		t.Errorf("AwaitReady: %v", err)
	}
}
