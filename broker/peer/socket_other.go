//go:build !linux

package peer

import (
	"context"
	"syscall"
)

// tune does nothing, because TCP_USER_TIMEOUT is specific to Linux. Only keepalive probes detect an
// unresponsive peer here.
func tune(context.Context, string, string, syscall.RawConn) error { return nil }
