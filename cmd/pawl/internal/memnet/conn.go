package memnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// conn is one end of a connection.
type conn struct {
	host  *Host
	addr  net.Addr
	other *conn

	received      bytes.Buffer // written by the other end, and not yet read
	readable      sync.Cond
	closed        bool
	readDeadline  time.Time
	writeDeadline time.Time
	timer         *time.Timer // wakes the readers at readDeadline
}

// connect returns the ends of a new connection. The caller holds mu.
func (n *Network) connect(hostA *Host, addrA net.Addr, hostB *Host, addrB net.Addr) (a, b *conn) {
	a, b = &conn{host: hostA, addr: addrA}, &conn{host: hostB, addr: addrB}
	a.other, b.other = b, a
	for _, c := range []*conn{a, b} {
		c.readable.L = &n.mu
		n.conns[c] = struct{}{}
	}
	return a, b
}

func (c *conn) lock() (unlock func()) {
	c.host.network.mu.Lock()
	return c.host.network.mu.Unlock
}

func (c *conn) LocalAddr() net.Addr  { return c.addr }
func (c *conn) RemoteAddr() net.Addr { return c.other.addr }

// opError wraps err as package net does, because clients decide by the type whether to retry.
func (c *conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.addr, Addr: c.other.addr, Err: err}
}

func expired(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }

func (c *conn) Read(p []byte) (int, error) {
	defer c.lock()()
	for {
		reachable := c.host.reaches(c.other.host)
		switch {
		case c.closed:
			return 0, c.opError("read", net.ErrClosed)
		case expired(c.readDeadline):
			return 0, c.opError("read", os.ErrDeadlineExceeded)
		case len(p) == 0, reachable && c.received.Len() > 0:
			return c.received.Read(p)
		case reachable && c.other.closed:
			return 0, io.EOF
		}
		c.readable.Wait()
	}
}

func (c *conn) Write(p []byte) (int, error) {
	defer c.lock()()
	switch {
	case c.closed:
		return 0, c.opError("write", net.ErrClosed)
	case expired(c.writeDeadline):
		return 0, c.opError("write", os.ErrDeadlineExceeded)
	case c.other.closed && c.host.reaches(c.other.host):
		return 0, c.opError("write", syscall.EPIPE)
	}
	c.other.readable.Broadcast()
	return c.other.received.Write(p)
}

func (c *conn) Close() error {
	defer c.lock()()
	if c.closed {
		return c.opError("close", net.ErrClosed)
	}
	c.closeLocked()
	return nil
}

func (c *conn) closeLocked() {
	c.closed = true
	c.stopTimer()
	delete(c.host.network.conns, c)
	c.readable.Broadcast()
	c.other.readable.Broadcast()
}

func (c *conn) stopTimer() {
	if c.timer != nil {
		c.timer.Stop()
	}
}

func (c *conn) SetDeadline(t time.Time) error {
	c.SetWriteDeadline(t)
	return c.SetReadDeadline(t)
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	defer c.lock()()
	c.writeDeadline = t
	return nil
}

func (c *conn) SetReadDeadline(t time.Time) error {
	defer c.lock()()
	c.readDeadline = t
	c.stopTimer()
	switch {
	case t.IsZero(), c.closed:
	case expired(t):
		c.readable.Broadcast()
	case c.timer != nil:
		c.timer.Reset(time.Until(t))
	default:
		c.timer = time.AfterFunc(time.Until(t), func() {
			defer c.lock()()
			c.readable.Broadcast()
		})
	}
	return nil
}
