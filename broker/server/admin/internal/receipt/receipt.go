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

// ackTimeout is how long Settle waits for the next acknowledgement. It is well above the delay of a TCP ACK.
const ackTimeout = time.Second

// Outcome is what a connection shows of a response.
type Outcome int8

// The outcomes.
const (
	Received       Outcome = iota // or nothing shows otherwise
	Unacknowledged                // the client's machine lacks a part of it
	Reset                         // the client reset the connection next, as a socket does that is closed with unread data
)

// Conn is an accepted connection, below TLS. While it has unsettled receipts, Close only shuts it down.
type Conn struct {
	net.Conn
	tcp *net.TCPConn // nil if it is none

	mu       sync.Mutex
	written  int64 // bytes, including those of a write in progress
	resetAt  int64 // written when a reset was first seen, or 0
	receipts int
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
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return 0, net.ErrClosed
	}
	if c.receipts > 0 {
		c.unacknowledged() // a later reset may be the reply to p, such as to the alert that ends TLS
	}
	c.written += int64(len(p))
	c.mu.Unlock()
	return c.Conn.Write(p)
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
	c.unacknowledged()
	c.closed = true
	if c.tcp.CloseWrite() == nil { // it fails after a reset
		c.finBytes = 1
	}
	c.tcp.CloseRead() // ends a read in progress
	return nil
}

// unacknowledged returns the number of written bytes that the peer has not acknowledged, and notes a reset.
func (c *Conn) unacknowledged() int64 {
	bytes, reset := probe(c.tcp, c.closed)
	if reset && c.resetAt == 0 {
		c.resetAt = c.written
	}
	return bytes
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
	return &Receipt{c, c.written}
}

// Settle returns the outcome so far. It waits while the client is still receiving the response, unless ctx ends.
func (r *Receipt) Settle(ctx context.Context) Outcome {
	if r == nil {
		return Received
	}
	defer r.release()
	var deadline time.Time
	for least := int64(-1); ; time.Sleep(2 * time.Millisecond) {
		missing, resetAt := r.check()
		switch {
		case missing <= 0 && resetAt == r.end:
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

// check returns the number of the response's bytes that are not acknowledged, and Conn.resetAt.
func (r *Receipt) check() (missing, resetAt int64) {
	c := r.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	missing = c.unacknowledged() - (c.written + c.finBytes - r.end)
	return missing, c.resetAt
}

func (r *Receipt) release() {
	c := r.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.receipts--; c.receipts == 0 && c.closed {
		c.Conn.Close()
	}
}
