package terminal

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// UntilHangup lets a command clean up after it has lost its terminal or pipe. Until stop is called, SIGHUP cancels the
// context, except under nohup, and a write to a closed pipe fails without ending the process.
func UntilHangup(parent context.Context) (ctx context.Context, stop func()) {
	// Child processes would inherit signal.Ignore. Sockets raise SIGPIPE too, so it cancels nothing.
	pipe := make(chan os.Signal, 1)
	signal.Notify(pipe, syscall.SIGPIPE)
	ctx, cancel := parent, func() {}
	if !signal.Ignored(syscall.SIGHUP) {
		ctx, cancel = signal.NotifyContext(parent, syscall.SIGHUP)
	}
	return ctx, func() {
		cancel()
		signal.Stop(pipe)
	}
}

var brokenPipes = make(chan os.Signal, 1)

// SurviveBrokenPipes makes a write to a closed standard output or error fail, instead of ending the process. That lasts
// until the exit, so that a last message cannot replace the exit code by SIGPIPE, which systemd takes for a clean stop.
func SurviveBrokenPipes() { signal.Notify(brokenPipes, syscall.SIGPIPE) }
