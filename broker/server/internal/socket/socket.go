// Package socket reads and writes small messages on plain TCP connections without involving Go's scheduler. An ordinary
// system call wakes the runtime's monitor thread if the process was idle, which costs more than such a message.
package socket

import (
	"io"
	"net"
	"syscall"
)

// MaxWriteBytes is the size up to which a message is worth writing with TryWrite.
const MaxWriteBytes = 8 << 10

// Raw returns the descriptor of a plain TCP connection. It returns nil for any other, and on systems other than Linux.
func Raw(conn net.Conn) syscall.RawConn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok || !supported {
		return nil
	}
	raw, _ := tcp.SyscallConn() // nil after an error
	return raw
}

// NewReader returns a reader of conn for one goroutine. Deadlines apply as usual.
func NewReader(conn net.Conn) io.Reader {
	raw := Raw(conn)
	if raw == nil {
		return conn
	}
	r := &reader{conn: conn, raw: raw}
	r.attempt = r.tryRead
	return r
}

// maxReadBytes bounds the time for which a read keeps the scheduler from running another goroutine.
const maxReadBytes = 32 << 10

type reader struct {
	conn    net.Conn
	raw     syscall.RawConn
	attempt func(fd uintptr) bool // tryRead, bound once so that a read allocates nothing

	// The argument and the results of tryRead.
	buf   []byte
	n     int
	errno syscall.Errno
}

func (r *reader) tryRead(fd uintptr) (done bool) {
	r.n, r.errno = read(fd, r.buf)
	return r.errno != syscall.EAGAIN
}

func (r *reader) Read(p []byte) (int, error) {
	if len(p) == 0 || len(p) > maxReadBytes {
		return r.conn.Read(p)
	}
	r.buf = p
	err := r.raw.Read(r.attempt)
	r.buf = nil
	switch {
	case err != nil, r.errno == syscall.EINTR:
		return r.conn.Read(p) // reports a timeout or a closed connection in the usual form
	case r.errno != 0:
		return 0, &net.OpError{Op: "read", Net: "tcp", Source: r.conn.LocalAddr(), Addr: r.conn.RemoteAddr(), Err: r.errno}
	case r.n == 0:
		return 0, io.EOF
	}
	return r.n, nil
}

// TryWrite writes as much of p as the socket takes without waiting, and returns the rest. It reports no error: the
// ordinary write of the rest does. No other goroutine may be writing.
func TryWrite(raw syscall.RawConn, p []byte) (rest []byte) {
	if len(p) > 0 {
		raw.Control(func(fd uintptr) { p = p[write(fd, p):] })
	}
	return p
}
