// Package receipt asks the kernel whether an HTTP client has received a response. A successful write shows only that
// the response is in this machine's socket buffer.
package receipt

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	// ackTimeout is how long to wait for the next acknowledgement. It is well above the delay of a TCP ACK.
	ackTimeout   = time.Second
	pollInterval = 2 * time.Millisecond
)

// Outcome is what a connection shows of a response.
type Outcome int8

// The outcomes.
const (
	Received       Outcome = iota // or nothing shows otherwise
	Unacknowledged                // the client's machine lacks a part of it
	Reset                         // all of it was sent, and the client reset the connection next, as a socket does that is closed with unread data
)

// Conn is an accepted connection, below TLS. While it has unsettled receipts, Close only shuts it down.
type Conn struct {
	net.Conn
	tcp *net.TCPConn // nil if it is none

	mu       sync.Mutex
	written  int64 // bytes, including those of a write in progress
	resetAt  int64 // written when a reset was first seen, or 0
	receipts int
	lastEnd  int64 // Receipt.end of the latest receipt
	closed   bool
	finBytes int64 // 1 once a FIN has been sent, which the kernel counts like a byte
}

// Wrap returns conn as a Conn.
func Wrap(conn net.Conn) *Conn {
	tcp, _ := conn.(*net.TCPConn)
	return &Conn{Conn: conn, tcp: tcp}
}

type connKey struct{}

// Attach returns the context for the connection's requests.
func (c *Conn) Attach(ctx context.Context) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

func (c *Conn) Write(p []byte) (int, error) {
	for began := time.Now(); c.awaitsAck() && time.Since(began) < ackTimeout; {
		time.Sleep(pollInterval)
	}
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return 0, net.ErrClosed
	}
	c.written += int64(len(p))
	c.mu.Unlock()
	return c.Conn.Write(p)
}

// awaitsAck reports whether the last bytes written are a response whose outcome is still open. More bytes would hide that
// outcome: a client that has read the response, but not the alert that ends TLS, resets the connection without an ACK.
func (c *Conn) awaitsAck() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed || c.receipts == 0 {
		return false
	}
	b := c.poll()
	return c.written == c.lastEnd && c.resetAt == 0 && b.unacknowledged > 0
}

// CloseWrite shuts down the writing side.
func (c *Conn) CloseWrite() error { return c.tcp.CloseWrite() }

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	if c.receipts == 0 {
		return c.Conn.Close()
	}
	c.poll()
	c.closed = true
	if c.tcp.CloseWrite() == nil { // it fails after a reset
		c.finBytes = 1
	}
	c.tcp.CloseRead() // ends a read in progress
	return nil
}

// backlog counts the written bytes that a socket still holds. The unsent ones are among the unacknowledged.
type backlog struct{ unacknowledged, unsent int64 }

// poll returns the connection's backlog, and notes a reset.
func (c *Conn) poll() backlog {
	b, reset := probe(c.tcp, c.closed)
	if reset && c.resetAt == 0 {
		c.resetAt = c.written
	}
	return b
}

// Receipt stands for the response that was last written to a connection.
type Receipt struct {
	conn *Conn
	end  int64 // of the response in the connection's bytes
}

// For returns the receipt of a request's response, which must have been flushed. The caller must settle it. It is nil
// if the connection can show nothing.
func For(r *http.Request) *Receipt {
	c, ok := r.Context().Value(connKey{}).(*Conn)
	if !ok || c.tcp == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.receipts++
	c.lastEnd = c.written
	return &Receipt{c, c.written}
}

// Settle returns the outcome so far. It waits while the client is still receiving the response, unless ctx ends.
func (r *Receipt) Settle(ctx context.Context) Outcome {
	if r == nil {
		return Received
	}
	defer r.release()
	var deadline time.Time
	for least := int64(-1); ; time.Sleep(pollInterval) {
		b, resetAt := r.check()
		missing := b.unacknowledged
		switch {
		case b.unsent <= 0 && resetAt == r.end: // a reset cancels the delayed ACK of a client that has read everything
			return Reset
		case missing <= 0:
			return Received
		case resetAt > 0 || ctx.Err() != nil || missing == least && time.Now().After(deadline):
			return Unacknowledged
		case missing != least:
			least, deadline = missing, time.Now().Add(ackTimeout)
		}
	}
}

// check returns the response's part of the backlog, and Conn.resetAt.
func (r *Receipt) check() (b backlog, resetAt int64) {
	c := r.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	all, later := c.poll(), c.written+c.finBytes-r.end
	return backlog{all.unacknowledged - later, all.unsent - later}, c.resetAt
}

func (r *Receipt) release() {
	c := r.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.receipts--; c.receipts == 0 && c.closed {
		c.Conn.Close()
	}
}
