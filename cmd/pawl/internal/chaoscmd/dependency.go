package chaoscmd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/pawlbroker/pawl/workloads/chaos/faults"
)

// dependency returns the commands of --break and --restore, or nil. An interrupt does not end the latter.
func (r *run) dependency(ctx context.Context) *faults.Dependency {
	if r.breakCommand == "" {
		return nil
	}
	return &faults.Dependency{
		Break: func() error { return r.changeDependency(ctx, "break", r.breakCommand) },
		Restore: func() error {
			r.restoreErr = r.changeDependency(context.WithoutCancel(ctx), "restore", r.restoreCommand)
			return r.restoreErr
		},
	}
}

// changeDependency runs a command without a guard, and with a file for its output, since it may start a server that
// must outlive it.
func (r *run) changeDependency(ctx context.Context, flag, command string) error {
	const maxMessageBytes = 500
	log, err := os.Create(filepath.Join(r.root, flag+".log"))
	if err != nil {
		return err
	}
	defer log.Close()
	ctx, cancel := r.commandContext(ctx)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", command)
	cmd.Env, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = append(os.Environ(), r.environment(r.direct)...), log, log, newProcessGroup()
	cmd.Cancel = func() error {
		signalGroup(cmd.Process.Pid, syscall.SIGKILL)
		return cmd.Process.Kill()
	}
	if err = cmd.Run(); err == nil {
		return nil
	}
	printed, _ := os.ReadFile(log.Name()) // it only adds to the error
	message := strings.Join(strings.Fields(string(printed[max(len(printed)-maxMessageBytes, 0):])), " ")
	return fmt.Errorf("--%s: the state of the dependency is unknown: %w: %s", flag, cmp.Or(context.Cause(ctx), err), cmp.Or(message, "no message"))
}
