package nullbroker

import (
	"io"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// maxChunk bounds one sendfile call, in bytes.
const maxChunk = 4 << 20

func datasync(f *os.File) error {
	for {
		err := unix.Fdatasync(int(f.Fd()))
		if err != unix.EINTR {
			return os.NewSyscallError("fdatasync", err)
		}
	}
}

// sendFile sends size bytes of f, starting at from, with sendfile(2). It does not change f's file
// offset.
func sendFile(sock *net.TCPConn, f *os.File, from, size int64) error {
	raw, err := sock.SyscallConn()
	if err != nil {
		return err
	}
	var sendErr error
	// When the callback returns false, Write waits until the socket is writable and calls it again.
	// Sendfile advances from.
	err = raw.Write(func(fd uintptr) bool {
		for size > 0 {
			sent, err := unix.Sendfile(int(fd), int(f.Fd()), &from, int(min(size, maxChunk)))
			size -= int64(max(sent, 0))
			switch {
			case err == unix.EAGAIN:
				return false
			case err == unix.EINTR:
			case err != nil:
				sendErr = os.NewSyscallError("sendfile", err)
				return true
			case sent == 0:
				sendErr = io.ErrUnexpectedEOF
				return true
			}
		}
		return true
	})
	if err != nil {
		return err
	}
	return sendErr
}
