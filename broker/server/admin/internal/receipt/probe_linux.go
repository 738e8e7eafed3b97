package receipt

import (
	"net"

	"golang.org/x/sys/unix"
)

// probe returns the number of bytes that the peer has not acknowledged, and whether the connection has failed. A socket
// that cannot be asked shows neither.
func probe(conn *net.TCPConn, isShutDown bool) (unacknowledged int64, reset bool) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, false
	}
	raw.Control(func(fd uintptr) {
		if isShutDown { // an orderly end leads to the same state, but no reader has taken the error
			errno, _ := unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_ERROR)
			reset = errno > 0
		} else if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			reset = info.State == unix.BPF_TCP_CLOSE
		}
		bytes, _ := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		unacknowledged = int64(bytes)
	})
	return unacknowledged, reset
}
