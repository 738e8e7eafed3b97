package peer

import (
	"context"
	"syscall"

	"golang.org/x/sys/unix"
)

// setUserTimeout sets TCP_USER_TIMEOUT, so that the kernel closes a connection whose data stays
// unacknowledged for UnresponsiveTimeout.
func setUserTimeout(_ context.Context, _, _ string, c syscall.RawConn) (err error) {
	controlErr := c.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(UnresponsiveTimeout.Milliseconds()))
	})
	if controlErr != nil {
		return controlErr
	}
	return err
}
