//go:build !linux

package receipt

import "net"

func probe(*net.TCPConn, bool) (b backlog, reset bool) { return backlog{}, false }
