package receipt

import (
	"net"

	"golang.org/x/sys/unix"
)

// probe returns the socket's backlog, and whether the connection has failed. A socket that cannot be asked shows neither.
func probe(conn *net.TCPConn, isShutDown bool) (b backlog, reset bool) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return backlog{}, false
	}
	raw.Control(func(fd uintptr) {
		if isShutDown { // an orderly end leads to the same state, but no reader has taken the error
			errno, _ := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_ERROR)
			reset = errno > 0
		} else if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			reset = info.State == unix.BPF_TCP_CLOSE
		}
		unacknowledged, _ := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		unsent, _ := unix.IoctlGetInt(int(fd), unix.SIOCOUTQNSD)
		b = backlog{int64(unacknowledged), int64(unsent)}
	})
	return b, reset
}
