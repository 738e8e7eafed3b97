package tcp

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// sendFile sends n bytes of f from pos, out of the page cache. It returns
// io.ErrUnexpectedEOF if the file is shorter and io.EOF if it was removed.
//
// It passes the position explicitly, because all connections share the
// descriptor. It holds the descriptor only while the socket accepts bytes, so a
// stalled client pins neither a descriptor nor the space of a deleted file.
func sendFile(tcp *net.TCPConn, sock syscall.RawConn, f vfs.File, pos, n int64) error {
	// sock.Write calls the function again each time the socket becomes writable, until it returns true. The
	// function cannot return an error, so it leaves it in sendErr.
	var sendErr error
	err := sock.Write(func(socketFD uintptr) (done bool) {
		err := vfs.WithOSFile(f, func(file *os.File) error {
			raw, err := file.SyscallConn()
			if err != nil {
				return err
			}
			return raw.Control(func(fileFD uintptr) {
				done, sendErr = sendSome(int(socketFD), int(fileFD), &pos, &n)
			})
		})
		if err != nil {
			done, sendErr = true, err
		}
		return done
	})
	if err != nil {
		return err
	}
	if errors.Is(sendErr, unix.EINVAL) || errors.Is(sendErr, unix.ENOSYS) { // the file system lacks sendfile
		return copyFile(tcp, f, pos, n)
	}
	return sendErr
}

// sendSome calls sendfile until all bytes are sent, an error occurs or the socket is full. It advances pos
// and n, and done is false only if the socket is full.
func sendSome(socketFD, fileFD int, pos, n *int64) (done bool, err error) {
	for *n > 0 {
		sent, err := unix.Sendfile(socketFD, fileFD, pos, int(*n))
		*n -= int64(max(sent, 0))
		switch {
		case errors.Is(err, unix.EAGAIN):
			return false, nil
		case errors.Is(err, unix.EINTR):
		case err != nil:
			return true, os.NewSyscallError("sendfile", err)
		case sent == 0:
			return true, io.ErrUnexpectedEOF
		}
	}
	return true, nil
}

// writeAll writes p. If more is set, it tells the kernel that more data follows (MSG_MORE), so that p can
// share a packet with it. sock is the raw form of tcp.
func writeAll(tcp *net.TCPConn, sock syscall.RawConn, p []byte, more bool) error {
	if !more {
		_, err := tcp.Write(p)
		return err
	}
	var sendErr error
	err := sock.Write(func(socketFD uintptr) (done bool) {
		for len(p) > 0 {
			n, err := unix.SendmsgN(int(socketFD), p, nil, nil, unix.MSG_MORE|unix.MSG_NOSIGNAL)
			switch {
			case errors.Is(err, unix.EAGAIN):
				return false
			case errors.Is(err, unix.EINTR):
			case err != nil:
				sendErr = os.NewSyscallError("sendmsg", err)
				return true
			default:
				p = p[n:]
			}
		}
		return true
	})
	return errors.Join(err, sendErr)
}

// limitUnsent bounds the bytes that wait in the kernel to be sent. Unlike a smaller send buffer, that leaves a distant
// client its whole window. If it fails, the kernel's default applies.
func limitUnsent(sock syscall.RawConn, bytes int) {
	_ = sock.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) })
}
