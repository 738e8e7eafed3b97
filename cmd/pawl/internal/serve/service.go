package serve

// This file has what a service manager expects of a node.

import (
	"context"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

const notifyTimeout = 10 * time.Second

// notifyStarted ends `systemctl start` for a unit with Type=notify, and sets the text for `systemctl status`. A node must
// call it before it waits for any other, since an operator may start the nodes in turn.
func notifyStarted(status string, log *slog.Logger) {
	socket := os.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return
	}
	conn, err := net.Dial("unixgram", socket)
	if err == nil {
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(notifyTimeout))
		_, err = conn.Write([]byte("READY=1\nSTATUS=" + status))
	}
	if err != nil {
		log.Warn("cannot notify systemd", slog.Any("err", err))
	}
}

// handleHangup makes SIGHUP cancel the context of a process that has a terminal. Any other process gets that signal from
// hooks that expect a reload, and only logs it.
func handleHangup(parent context.Context, log *slog.Logger) (ctx context.Context, stop func()) {
	if tty, err := os.Open("/dev/tty"); err == nil {
		tty.Close()
		return terminal.UntilHangup(parent)
	}
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	go func() {
		for range hangups {
			log.Info("ignoring SIGHUP; certificates are reloaded when their files change, and the configuration file at a restart")
		}
	}()
	return parent, func() {
		signal.Stop(hangups)
		close(hangups)
	}
}
