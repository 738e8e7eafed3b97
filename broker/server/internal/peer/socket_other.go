//go:build !linux

package peer

import (
	"context"
	"syscall"
)

// setUserTimeout does nothing, because TCP_USER_TIMEOUT is specific to Linux. Only keepalive probes detect an
// unresponsive peer here.
func setUserTimeout(context.Context, string, string, syscall.RawConn) error { return nil }
