package dialer

import (
	"net"
	"sync/atomic"
)

// ErrHung is the cause of the *net.OpError with which a connection to a hung broker fails.
var ErrHung error = hungCause{}

type hungCause struct{}

func (hungCause) Error() string   { return "the broker does not respond" }
func (hungCause) Timeout() bool   { return true }
func (hungCause) Temporary() bool { return true }

// hungError has the form of a dial timeout, after which franz-go looks up the controller or
// coordinator again and retries.
func hungError(addr string) error {
	return &net.OpError{Op: "dial", Net: "tcp", Addr: address(addr), Err: ErrHung}
}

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
	n, err := c.watched(c.Conn.Read, p)
	if n > 0 {
		c.established.Store(true)
		c.dialer.recordResponse(c.addr)
	}
	return n, err
}

func (c *conn) Write(p []byte) (int, error) { return c.watched(c.Conn.Write, p) }

// watched runs a read or write. If that blocks for long, the dialer probes the broker, and calls abort if
// it is hung.
func (c *conn) watched(transfer func([]byte) (int, error), p []byte) (int, error) {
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

// abort closes the connection to a hung broker. Unless AbortRequests is set, it spares an established
// connection, whose request may have taken effect.
func (c *conn) abort() {
	if c.opts.AbortRequests || !c.established.Load() {
		c.aborted.Store(true)
		c.Conn.Close()
	}
}
