package chaoscmd

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"
)

const guardName = "chaos-guard"

// The exit codes with which a shell, and a guard, report that a command could not run or that a signal ended it.
const exitCannotRun, exitNotFound, exitSignalBase = 126, 127, 128

// GuardCommand is the hidden command through which pawl chaos runs every program. The guard kills the program and
// its descendants when the program exits or the guard's standard input ends, which happens even if pawl chaos is
// killed. A byte on standard input sends SIGTERM to all of them. From then on the guard waits for all, because a
// wrapper script exits before the program that it runs. The guard exits with the program's code.
func GuardCommand() *cobra.Command {
	return &cobra.Command{
		Use: guardName, Hidden: true, DisableFlagParsing: true, Args: cobra.MinimumNArgs(1),
		Run: func(cmd *cobra.Command, args []string) { os.Exit(guard(cmd.Context(), args)) },
	}
}

func guard(ctx context.Context, args []string) (exitCode int) {
	adoptOrphans()
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = os.Stdout, os.Stderr, newProcessGroup()
	if err := cmd.Start(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return exitCannotRun
	}
	var terminating atomic.Bool
	killed, markKilled := context.WithCancel(context.Background())
	kill := func() {
		defer markKilled()
		signalGroup(cmd.Process.Pid, syscall.SIGKILL)
		cmd.Process.Kill() // in case it has left its group
	}
	context.AfterFunc(ctx, kill)
	go func() {
		defer kill()
		for {
			if _, err := os.Stdin.Read(make([]byte, 1)); err != nil {
				return
			}
			terminating.Store(true)
			terminate(cmd.Process.Pid)
		}
	}()
	cmd.Wait() // the result is in ProcessState
	for terminating.Load() && killed.Err() == nil && hasDescendants(cmd.Process.Pid) {
		time.Sleep(10 * time.Millisecond)
	}
	kill()
	killOrphans()
	if status := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
		return exitSignalBase + int(status.Signal())
	}
	return cmd.ProcessState.ExitCode()
}

// runGuarded runs a program and returns when it and its descendants have ended. The end of ctx kills it, and the end
// of terminate sends it SIGTERM. env adds to the environment, and output gets each line that it prints. If stdout
// is not nil, it gets the standard output instead.
func runGuarded(ctx, terminate context.Context, args, env []string, stdout io.Writer, output func(line string)) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(self, append([]string{guardName}, args...)...)
	cmd.Env = append(os.Environ(), env...)
	cmd.SysProcAttr = newProcessGroup() // so that Ctrl-C reaches only pawl chaos
	reader, writer := io.Pipe()
	cmd.Stdout, cmd.Stderr = cmp.Or[io.Writer](stdout, writer), writer
	cmd.WaitDelay = 5 * time.Second // outside Linux, a daemon may survive and keep the output open
	control, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { control.Close() })()
	defer context.AfterFunc(terminate, func() {
		if ctx.Err() == nil {
			control.Write([]byte{0})
		}
	})()
	exited := make(chan error, 1)
	go func() {
		exited <- cmd.Run()
		writer.Close()
	}()
	for lines := bufio.NewReader(reader); ; {
		line, _, err := lines.ReadLine() // a long line comes in parts
		if err != nil {
			return <-exited
		}
		output(string(line))
	}
}
