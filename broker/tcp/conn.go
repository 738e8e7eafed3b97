package tcp

import (
	"bufio"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/transport"
	"github.com/pawlbroker/pawl/broker/wire"
)

const (
	// readBufferBytes is the read-ahead. Larger bodies go straight into their frame.
	readBufferBytes = 8 << 10
	// maxPostBatch bounds how many pipelined requests are posted at once.
	maxPostBatch = 64
)

// conn connects a socket to its state machine.
type conn struct {
	s          *Server
	id         uint64
	listener   *listener
	socket     net.Conn
	address    string // of the other side, without the port
	acceptedAt clock.Instant
	end        *atomic.Bool // set when its listener stops reading requests
	isPeer     bool

	// The reader sets these before the first request.
	stream    net.Conn        // the socket, or TLS over it
	tcp       *net.TCPConn    // the stream, if it is a plain TCP socket
	raw       syscall.RawConn // of tcp
	unsecured bool            // a plaintext peer on a secure listener
	// perAddress is the connection limit of the remote address. It is set on accept for a client, and by
	// the reader on the peer listener.
	perAddress int

	// These fields are guarded by Server.mu.
	state    *transport.Conn
	auth     authentication
	closed   bool
	counted  bool      // in Server.byAddress
	writable sync.Cond // wakes the writer
	resumed  sync.Cond // wakes the reader

	// These fields belong to the reader.
	in       *bufio.Reader
	claimed  string // the principal of the latest login, even if that failed
	lastRead clock.Instant
	armed    clock.Instant  // the socket's read deadline
	events   []broker.Event // not posted yet
}

func (c *conn) close() {
	c.s.mu.Lock()
	first := c.state.Close()
	if c.closed = true; first {
		c.endAuthentication()
		c.s.uncount(c)
	}
	delete(c.s.conns, c.id)
	c.s.unlock()
	if first {
		c.socket.Close()
		c.writable.Signal()
		c.resumed.Signal()
		c.s.changed.Broadcast()
	}
}

// interrupt makes a blocked read return, after end was set.
func (c *conn) interrupt() { c.socket.SetReadDeadline(time.Unix(1, 0)) }

// read is the reader goroutine. host is the host name to advertise to this client.
func (c *conn) read(host string) {
	defer c.s.workers.Done()
	err := c.secure(host)
	for err == nil {
		switch c.state.Need() {
		case transport.NeedInput:
			err = c.fill()
		case transport.NeedDecode:
			err = c.decode()
		default:
			err = c.step()
		}
	}
	if c.end.Load() {
		c.drain()
	}
	c.close()
	c.events = append(c.events, broker.ConnClosed{Conn: c.id})
	c.postAll()
	c.report(c.closeReason(err))
}

// fill reads once into the state machine's buffer. If the read deadline passes, it lets the state machine
// check its timeouts instead.
func (c *conn) fill() error {
	mayBlock := c.in.Buffered() == 0
	if mayBlock {
		c.postAll()
		// Setting a deadline costs as much as decoding a small request, so it is never postponed. An
		// outdated one fires and is then replaced.
		if at := c.state.Deadline(c.s.now()); at < c.armed {
			c.armed = at
			c.socket.SetReadDeadline(c.s.start.Add(time.Duration(at))) // the read reports a failure
		}
		if c.end.Load() { // checked last, since a new deadline undoes interrupt
			return ErrClosed
		}
	}
	n, err := c.in.Read(c.state.Buffer())
	if mayBlock {
		c.lastRead = c.s.now()
	}
	switch {
	case err == nil:
		return c.state.Filled(n)
	case !errors.Is(err, os.ErrDeadlineExceeded):
		return err
	}
	c.armed = clock.Never
	c.socket.SetReadDeadline(time.Time{})
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	return c.state.Expire(c.lastRead)
}

func (c *conn) decode() (err error) {
	defer func() {
		if v := recover(); v != nil { // a request must not be able to stop the node
			c.s.log.Error("decoder panicked", slog.Any("panic", v), slog.String("stack", string(debug.Stack())))
			err = fmt.Errorf("%w: panic", wire.ErrMalformed)
		}
	}()
	if c.state.IsProduce() {
		c.s.decoders <- struct{}{}
		defer func() { <-c.s.decoders }()
	}
	return c.state.Decode()
}

// step advances the state machine, which may yield a request for the node or a response of its own. It
// blocks while the connection waits for admission or is throttled.
func (c *conn) step() error {
	blocked := c.state.Need() == transport.NeedResume
	if blocked || len(c.events) >= maxPostBatch {
		c.postAll()
	}
	var req broker.Request
	c.s.mu.Lock()
	ok, err := c.state.Step(c.lastRead, &req)
	c.noteEstablished()
	if blocked && err == nil && c.state.Need() == transport.NeedResume {
		c.awaitResume()
	}
	writable := c.state.Writable()
	c.s.unlock()
	if ok {
		c.events = append(c.events, req)
	} else if writable {
		c.writable.Signal()
	}
	return err
}

// awaitResume waits until the reader is signalled or no longer muted. The caller
// holds Server.mu.
func (c *conn) awaitResume() {
	if at := c.state.Deadline(c.lastRead); at != clock.Never {
		defer time.AfterFunc(at.Sub(c.s.now()), func() {
			c.s.mu.Lock()
			defer c.s.mu.Unlock()
			c.resumed.Signal()
		}).Stop()
	}
	c.resumed.Wait()
	c.lastRead = c.s.now()
}

// drain waits until every response was sent.
func (c *conn) drain() {
	c.postAll()
	c.s.mu.Lock()
	defer c.s.mu.Unlock()
	for c.state.InFlight() > 0 && !c.closed {
		c.resumed.Wait()
	}
}

// postAll posts the decoded requests. The reader calls it before it waits.
func (c *conn) postAll() {
	if len(c.events) > 0 {
		c.s.post(c.events...)
		clear(c.events)
		c.events = c.events[:0]
	}
}

// report logs why the connection was closed.
func (c *conn) report(err error) {
	attrs := []any{slog.String("address", c.socket.RemoteAddr().String()), slog.Any("err", err)}
	peer := c.state.Peer()
	if peer != wire.NoPeer {
		attrs = append(attrs, slog.Int("peer", int(peer)))
	}
	invalid := errors.Is(err, wire.ErrForeign) || errors.Is(err, wire.ErrFrameSize) || errors.Is(err, wire.ErrMalformed) ||
		errors.Is(err, wire.ErrUnsupportedVersion) || errors.Is(err, transport.ErrLimit)
	switch warn := c.s.limited.warn; {
	case errors.Is(err, transport.ErrAuthentication):
		c.auditFailedLogin(err)
	case errors.Is(err, transport.ErrLimit) && peer == wire.NoPeer:
		warn("rejected connection", attrs...)
	case errors.Is(err, transport.ErrHandshake):
		warn("rejected peer connection", attrs...)
	case invalid && peer != wire.NoPeer:
		warn("closing peer connection after an invalid request", attrs...)
	case invalid && c.isPeer:
		warn("invalid handshake on the peer listener", attrs...)
	case errors.Is(err, wire.ErrForeign):
		warn("closing connection that does not use the Kafka protocol", attrs...)
	case invalid:
		warn("closing connection after an invalid request", attrs...)
	case errors.Is(err, transport.ErrTimeout) && !c.isPeer:
		warn("closing connection after an incomplete request", attrs...)
	default:
		c.s.log.Debug("connection closed", attrs...)
	}
}
