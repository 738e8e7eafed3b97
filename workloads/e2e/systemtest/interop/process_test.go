//go:build interop

package interop

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/internal/sys/process"
)

// child is a process whose methods fail the test on errors.
type child struct {
	*process.Process
	t *testing.T
}

// launch starts a process that the caller must stop. The log has stderr, and stdout
// unless the caller has taken it.
func launch(t *testing.T, cmd *exec.Cmd) (*child, error) {
	log, err := os.CreateTemp(t.ArtifactDir(), filepath.Base(cmd.Path)+"-*.log")
	if err != nil {
		return nil, err
	}
	log.Close()
	p, err := process.Start(cmd, log.Name())
	return &child{p, t}, err
}

// startProcess starts a process that runs until it is killed or the test ends.
func startProcess(t *testing.T, cmd *exec.Cmd) *child {
	t.Helper()
	c, err := launch(t, cmd)
	check(t, err)
	t.Cleanup(func() {
		c.Kill()
		if t.Failed() {
			t.Logf("end of the log of %s:\n%s", filepath.Base(cmd.Path), c.Tail(tailBytes))
		}
	})
	return c
}

// await polls condition until it returns nil, and fails the test if the process ends.
func (c *child) await(condition func() error) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Minute) // Spark takes minutes to start on a busy machine
	defer cancel()
	check(c.t, c.Await(ctx, 250*time.Millisecond, condition))
}

// ready waits until `pawl serve` accepts requests. If it does not, ready kills it.
func (c *child) ready() error {
	ctx, cancel := context.WithTimeout(c.t.Context(), patience)
	defer cancel()
	if err := c.AwaitReady(ctx); err != nil {
		c.Kill()
		return fmt.Errorf("%w\n%s", err, c.Tail(tailBytes))
	}
	return nil
}

// logged returns the lines of the log that contain text.
func (c *child) logged(text string) string {
	c.t.Helper()
	lines, err := c.Lines(text)
	check(c.t, err)
	return lines
}
