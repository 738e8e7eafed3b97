package security

import (
	"context"
	"crypto/tls"
	"net"
	"sync"

	"github.com/pawlbroker/pawl/broker/server/internal/handshakes"
	"github.com/pawlbroker/pawl/internal/sys/memory"
)

const (
	maxRecordBytes = 16 << 10 // the largest TLS record
	// batchBytes is the size of a ciphertext buffer. It fits 16 full records with their headers and tags.
	batchBytes = 17 * maxRecordBytes
)

var batchPool = sync.Pool{New: func() any { return new([batchBytes]byte) }}

// tlsConn is a TLS connection that moves many records per system call, where crypto/tls
// alone makes one call for each. It allows one reader and one writer at a time.
type tlsConn struct {
	*tls.Conn
	socket *batchedSocket
}

// handshake runs the TLS handshake on raw. wrap is tls.Client or tls.Server.
func handshake(ctx context.Context, raw net.Conn, wrap func(net.Conn, *tls.Config) *tls.Conn, cfg *tls.Config) (*tlsConn, error) {
	socket := &batchedSocket{Conn: raw}
	c := &tlsConn{wrap(socket, cfg), socket}
	err := c.HandshakeContext(ctx)
	if client, ok := raw.(*handshakes.Conn); ok {
		client.EndHandshake()
		socket.Conn, socket.budgeted = client.Conn, memory.IsLimited()
	}
	return c, err
}

// Read returns either bytes or an error, like a socket. An error that comes with bytes can be dropped,
// because crypto/tls returns it again on the next call. Large reads turn on read-ahead.
func (c *tlsConn) Read(p []byte) (int, error) {
	c.socket.readAhead = len(p) > 4*maxRecordBytes
	n, err := c.Conn.Read(p)
	if n > 0 {
		return n, nil
	}
	return 0, err
}

// Write collects the records of a large write in a pooled buffer, and sends them with one system call each
// time the buffer fills. Nothing remains buffered when it returns.
func (c *tlsConn) Write(p []byte) (int, error) {
	if len(p) <= maxRecordBytes {
		return c.Conn.Write(p)
	}
	batch := c.socket.takeBuffer()
	if batch == nil {
		return c.Conn.Write(p)
	}
	defer c.socket.returnBuffer(batch)
	if err := c.socket.setWriteBuffer(batch[:0]); err != nil {
		return 0, err
	}
	n, err := c.Conn.Write(p)
	if flushErr := c.socket.setWriteBuffer(nil); flushErr != nil {
		return 0, flushErr
	}
	return n, err
}

// EndReading returns the read-ahead buffer to its budget. The reader calls it after its last Read.
func (c *tlsConn) EndReading() { c.socket.dropReadAhead() }

// Close sends no close_notify, which could block. Frames have lengths, so the other side
// detects truncation without it.
func (c *tlsConn) Close() error { return c.socket.Close() }

// batchedSocket sits between crypto/tls and the socket, and buffers ciphertext. It holds pooled buffers only
// during large transfers.
type batchedSocket struct {
	net.Conn
	budgeted bool // its buffers count against memory.CopyBuffers

	// These fields belong to the reader.
	readAhead bool              // fill a whole buffer, instead of reading only what is asked for
	readBuf   *[batchBytes]byte // the read-ahead buffer, or nil if it would be empty
	unread    []byte            // the part of readBuf that Read has not returned yet

	mu       sync.Mutex // guards writeBuf, because crypto/tls also writes alerts and key updates during a Read
	writeBuf []byte     // nil unless writes are being collected
}

// BeginHandshake waits for the turn of a client's connection.
func (s *batchedSocket) BeginHandshake() error { return handshakes.Begin(s.Conn) }

// takeBuffer returns nil if the budget is used up.
func (s *batchedSocket) takeBuffer() *[batchBytes]byte {
	if s.budgeted && !memory.TakeCopyBuffer(batchBytes) {
		return nil
	}
	return batchPool.Get().(*[batchBytes]byte)
}

func (s *batchedSocket) returnBuffer(buf *[batchBytes]byte) {
	batchPool.Put(buf)
	if s.budgeted {
		memory.ReturnCopyBuffer(batchBytes)
	}
}

func (s *batchedSocket) dropReadAhead() {
	if s.readBuf != nil {
		s.returnBuffer(s.readBuf)
		s.readBuf, s.unread = nil, nil
	}
}

func (s *batchedSocket) Read(p []byte) (n int, err error) {
	if s.readBuf == nil {
		if s.readAhead {
			s.readBuf = s.takeBuffer()
		}
		if s.readBuf == nil {
			return s.Conn.Read(p)
		}
		n, err = s.Conn.Read(s.readBuf[:])
		s.unread = s.readBuf[:n]
	}
	n = copy(p, s.unread)
	s.unread = s.unread[n:]
	if len(s.unread) == 0 {
		s.dropReadAhead()
	}
	return n, err
}

func (s *batchedSocket) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.writeBuf == nil {
		return s.Conn.Write(p)
	}
	if len(s.writeBuf)+len(p) > cap(s.writeBuf) {
		if err := s.flush(); err != nil {
			return 0, err
		}
	}
	s.writeBuf = append(s.writeBuf, p...)
	return len(p), nil
}

// setWriteBuffer sends what was collected, and collects further writes in buf unless it is nil.
func (s *batchedSocket) setWriteBuffer(buf []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	err := s.flush()
	s.writeBuf = buf
	return err
}

func (s *batchedSocket) flush() (err error) {
	if len(s.writeBuf) > 0 {
		_, err = s.Conn.Write(s.writeBuf)
		s.writeBuf = s.writeBuf[:0]
	}
	return err
}
