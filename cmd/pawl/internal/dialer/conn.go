package dialer

import (
	"net"
	"sync/atomic"
)

// This file has the connections that a Dialer returns. Each read or write runs under Dialer.watch, which
// probes the broker if the call blocks, and aborts the connection if the broker is hung. The package comment
// defines probe and hung.

// ErrHung is the cause of the *net.OpError with which a connection to a hung broker fails.
var ErrHung error = hungCause{}

type hungCause struct{}

func (hungCause) Error() string   { return "the broker does not respond" }
func (hungCause) Timeout() bool   { return true }
func (hungCause) Temporary() bool { return true }

// hungError returns the error for a connection to a hung broker. It imitates a dial timeout, because franz-go
// reacts to one by looking up the controller or coordinator again and retrying.
func hungError(addr string) error {
	return &net.OpError{Op: "dial", Net: "tcp", Addr: address(addr), Err: ErrHung}
}

// address is a host:port as a net.Addr.
type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }

// conn is a connection whose reads and writes fail if the broker hangs.
type conn struct {
	net.Conn
	dialer *Dialer
	addr   string
	opts   Options

	established atomic.Bool // a response has arrived
	aborted     atomic.Bool
}

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.watchTransfer(c.Conn.Read, p)
	if n > 0 {
		c.established.Store(true)
		c.dialer.recordResponse(c.addr)
	}
	return n, err
}

func (c *conn) Write(p []byte) (int, error) { return c.watchTransfer(c.Conn.Write, p) }

// watchTransfer runs a read or write. If that blocks for long, the dialer probes the broker, and calls abort if
// it is hung.
func (c *conn) watchTransfer(transfer func([]byte) (int, error), p []byte) (int, error) {
	delay := connectDelay
	if c.established.Load() {
		delay = requestDelay
	}
	stop := c.dialer.watch(c.addr, c.opts.TLS, delay, c.abort)
	defer stop()
	n, err := transfer(p)
	if err != nil && c.aborted.Load() {
		err = hungError(c.addr)
	}
	return n, err
}

// abort closes the connection to a hung broker, which makes the client retry elsewhere. On an established
// connection, the pending request may already have taken effect. So abort leaves such a connection open,
// unless Options.AbortRequests allows requests to be repeated.
func (c *conn) abort() {
	if c.opts.AbortRequests || !c.established.Load() {
		c.aborted.Store(true)
		c.Conn.Close()
	}
}
