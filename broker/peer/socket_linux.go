package peer

import (
	"context"
	"syscall"

	"golang.org/x/sys/unix"
)

// tune sets TCP_USER_TIMEOUT, so that the kernel closes a connection whose data stays unacknowledged for
// the duration Silence.
func tune(_ context.Context, _, _ string, c syscall.RawConn) (err error) {
	outer := c.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(Silence.Milliseconds()))
	})
	if outer != nil {
		return outer
	}
	return err
}
