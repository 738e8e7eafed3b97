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

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
	"github.com/pawlbroker/pawl/internal/sys/memory"
	"github.com/pawlbroker/pawl/internal/sys/remedy"
)

const (
	// readBufferBytes is the read-ahead. Larger bodies go straight into their frame.
	readBufferBytes = 8 << 10
	// maxPostBatch bounds how many pipelined requests are posted at once.
	maxPostBatch = 64
)

// conn connects a socket to its state machine, a transport.Conn. The reader goroutine (read) does what the
// state machine asks for, and posts the resulting requests to the node's event loop. The writer goroutine
// (writer.go) sends the responses.
type conn struct {
	server     *Server
	id         uint64
	listener   *listener
	socket     net.Conn
	remote     net.Addr // the other side, or the client that a proxy has named
	address    string   // remote without the port
	acceptedAt clock.Instant
	stopping   *atomic.Bool // set when its listener stops reading requests
	isPeer     bool         // accepted on the peer listener

	quotaDelay   time.Duration // how long the reader waits before it starts
	usage        clientUsage
	done         chan struct{} // closed with the connection
	closeCounted atomic.Bool

	// budgeted is set on a client listener of a process with a memory limit; see unsent.go.
	budgeted  bool
	recipient memory.Recipient // holds the unsent responses

	// The reader sets these before the first request.
	stream        net.Conn        // the socket, or TLS over it
	tcp           *net.TCPConn    // the stream, if it is a plain TCP socket
	raw           syscall.RawConn // of tcp, for sendfile and sendmsg
	plaintextPeer bool            // a plaintext peer on a secure listener
	// addressLimit is the connection limit of the remote address. It is set on accept for a client, and by
	// the reader on the peer listener.
	addressLimit int

	// These fields are guarded by Server.mu.
	state    *transport.Conn
	auth     authentication
	closed   bool
	counted  bool // in Server.byAddress
	used     bool // it has carried a request other than ApiVersions
	sender   sender
	handover handover  // for the writer
	writable sync.Cond // wakes the writer
	resumed  sync.Cond // wakes the reader

	// These fields belong to the reader.
	in               *bufio.Reader
	claimedPrincipal string         // the principal of the latest login, even if that failed
	lastRead         clock.Instant  // when the reader last stopped waiting; the state machine's current time
	readDeadline     clock.Instant  // the socket's read deadline, or clock.Never
	events           []broker.Event // not posted yet
}

// close closes the connection and wakes its goroutines. Any goroutine may call it, and only the first call
// has an effect.
func (c *conn) close() {
	c.server.mu.Lock()
	wasOpen := c.state.Close()
	c.closed = true
	isNew := !c.used
	handshake := c.auth.handshake
	if wasOpen {
		c.endAuthentication()
		c.server.releaseConnCounts(c) // release its share of the connection limits
	}
	delete(c.server.conns, c.id)
	c.server.wakeReadersAndUnlock() // also wakes the readers that waited for this connection's memory
	if wasOpen {
		if isNew && c.stopping.Load() {
			resetOnClose(c.socket)
		}
		c.socket.Close()
		if handshake != nil {
			handshake.Close()
		}
		close(c.done)
		c.writable.Signal()
		c.resumed.Signal()
		c.server.closedCond.Broadcast()
	}
}

// resetOnClose is for a new connection that a shutdown ends. A client may take an orderly close before its first
// response for a wrong security protocol, and give up, as franz-go does. After a reset it tries another broker.
func resetOnClose(socket net.Conn) {
	if tcp, ok := socket.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0) // it fails only if the connection has ended
	}
}

// interrupt makes a blocked read return, by setting a deadline in the past. The caller has set c.stopping.
func (c *conn) interrupt() { c.socket.SetReadDeadline(time.Unix(1, 0)) }

// read is the reader goroutine. host is the host name to advertise to this client.
func (c *conn) read(host string) {
	defer c.server.workers.Done()
	time.Sleep(c.quotaDelay)
	err := c.setUpSecurity(host) // TLS handshake and SASL setup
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
	if c.stopping.Load() { // a shutdown still responds to the requests that were read
		c.drain()
	}
	c.close()
	c.releaseResponses()
	if secured, ok := c.stream.(interface{ EndReading() }); ok {
		secured.EndReading()
	}
	c.events = append(c.events, broker.ConnClosed{Conn: c.id})
	c.postAll()
	c.logClose(c.closeReason(err))
}

// fill reads once into the state machine's buffer. If the read deadline passes, it lets the state machine
// check its timeouts instead.
func (c *conn) fill() error {
	mayBlock := c.in.Buffered() == 0
	if mayBlock {
		c.postAll()
		// Setting a deadline costs as much as decoding a small request, so it is only ever moved earlier. If
		// an outdated one fires, Expire below finds no timeout, and the next call sets the right one.
		if at := c.state.Deadline(c.server.now()); at < c.readDeadline {
			c.readDeadline = at
			c.socket.SetReadDeadline(c.server.start.Add(time.Duration(at))) // the read reports a failure
		}
		if c.stopping.Load() { // checked last, since a new deadline undoes interrupt
			return ErrClosed
		}
	}
	n, err := c.in.Read(c.state.Buffer())
	if mayBlock {
		c.lastRead = c.server.now()
	}
	switch {
	case err == nil:
		return c.state.Filled(n)
	case !errors.Is(err, os.ErrDeadlineExceeded):
		return err
	}
	c.readDeadline = clock.Never
	c.socket.SetReadDeadline(time.Time{})
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	return c.state.Expire(c.lastRead)
}

// decode has the state machine decode a complete frame. A Produce request first takes a slot in
// Server.decodeSlots, which bounds the memory for decompression.
func (c *conn) decode() (err error) {
	defer func() {
		if v := recover(); v != nil { // a request must not be able to stop the node
			c.server.log.Error("decoder panicked", slog.Any("panic", v), slog.String("stack", string(debug.Stack())))
			err = fmt.Errorf("%w: panic", wire.ErrMalformed)
		}
	}()
	if c.state.IsProduce() {
		c.server.decodeSlots <- struct{}{}
		defer func() { <-c.server.decodeSlots }()
	}
	return c.state.Decode()
}

// step advances the state machine, which may yield a request for the node or a response of its own.
// NeedResume means that the connection must wait: for request memory, for earlier requests to complete, or
// for a quota's mute to end. The first Step that finds this returns at once. The next call posts the requests
// read so far, tries again, and blocks if nothing has changed.
func (c *conn) step() error {
	blocked := c.state.Need() == transport.NeedResume
	if blocked || len(c.events) >= maxPostBatch {
		c.postAll()
	}
	var req broker.Request
	c.server.mu.Lock()
	waitedForMemory, _ := c.state.Waits()
	hasRequest, err := c.state.Step(c.lastRead, &req)
	if hasRequest && !c.used {
		_, isApiVersions := req.Body.(*kmsg.ApiVersionsRequest)
		c.used = !isApiVersions
	}
	if hasRequest && c.counted {
		c.usage.observe(&req.Request)
	}
	c.endAuthenticationIfEstablished()
	switch forMemory, forResponses := c.state.Waits(); {
	case forMemory && !waitedForMemory:
		remedy.RequestMemory.Add(1)
	case forResponses && !blocked:
		remedy.InFlight.Add(1)
	}
	if blocked && err == nil && c.state.Need() == transport.NeedResume {
		c.awaitResume()
	}
	writable := c.state.Writable()
	c.server.wakeReadersAndUnlock()
	if hasRequest && c.budgeted {
		c.admitListing(&req)
	}
	if hasRequest {
		c.events = append(c.events, req)
	} else if writable {
		c.writable.Signal()
	}
	return err
}

// awaitResume waits until c.resumed is signalled. If a quota has muted the connection, Deadline is the end of
// the mute, and a timer signals it then. The caller holds Server.mu.
func (c *conn) awaitResume() {
	if at := c.state.Deadline(c.lastRead); at != clock.Never {
		timer := time.AfterFunc(at.Sub(c.server.now()), func() {
			c.server.mu.Lock()
			defer c.server.mu.Unlock()
			c.resumed.Signal()
		})
		defer timer.Stop()
	}
	c.resumed.Wait()
	c.lastRead = c.server.now()
}

// drain waits until every response was sent.
func (c *conn) drain() {
	c.postAll()
	c.server.mu.Lock()
	defer c.server.mu.Unlock()
	for c.state.InFlight() > 0 && !c.closed {
		c.resumed.Wait()
	}
}

// postAll posts the decoded requests. The reader calls it before it waits.
func (c *conn) postAll() {
	if len(c.events) > 0 {
		c.server.post(c.events...)
		clear(c.events)
		c.events = c.events[:0]
	}
}

// countClose counts the first reason for which the node closes a connection of a client listener.
func (c *conn) countClose(reason *remedy.Counter) {
	isFirst := !c.closeCounted.Swap(true)
	if isFirst && !c.isPeer {
		reason.Add(1)
	}
}

// logClose logs why the connection was closed: a failed login in the audit log, a fault of the other side as a
// rate-limited warning, and anything else at debug level.
func (c *conn) logClose(err error) {
	attrs := []any{slog.String("address", c.remote.String()), slog.Any("err", err)}
	peer := c.state.Peer()
	if peer != wire.NoPeer {
		attrs = append(attrs, slog.Int("peer", int(peer)))
	}
	invalid := errors.Is(err, wire.ErrNotKafka) || errors.Is(err, wire.ErrFrameSize) || errors.Is(err, wire.ErrMalformed) ||
		errors.Is(err, wire.ErrUnsupportedVersion) || errors.Is(err, transport.ErrLimit)
	warn := c.server.limitedLog.warn
	switch {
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
	case errors.Is(err, wire.ErrNotKafka):
		c.countClose(remedy.InvalidRequest)
		warn("closing connection that does not use the Kafka protocol", attrs...)
	case invalid:
		c.countClose(remedy.InvalidRequest)
		warn("closing connection after an invalid request", attrs...)
	case errors.Is(err, transport.ErrTimeout) && !c.isPeer:
		c.countClose(remedy.IncompleteRequest)
		warn("closing connection after an incomplete request", attrs...)
	case errors.Is(err, transport.ErrIdle):
		c.countClose(remedy.Idle)
		fallthrough
	default:
		c.server.log.Debug("connection closed", attrs...)
	}
}
