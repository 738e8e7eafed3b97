//go:build !linux

package receipt

import "net"

func probe(*net.TCPConn, bool) (unacknowledged int64, reset bool) { return 0, false }
