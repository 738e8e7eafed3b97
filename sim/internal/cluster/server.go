package cluster

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/broker/transport"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/sim/simnet"
	"github.com/pawlbroker/pawl/storage"
)

const (
	clientPort = 9092
	peerPort   = 9093
	// SASLPort is the advertised port of SASLListener.
	SASLPort = 9094
	// SASLListener is the name of the client listener that requires a login.
	SASLListener = "TENANTS"
)

// server connects a process's transport.Server to the simulated network. The transport.Server is the
// production state machine for framing, admission control and the order of responses. server moves its
// bytes, runs its timer, and checks that the node replies to each request once and in time.
type server struct {
	m     *Machine
	state *transport.Server
	conns map[simnet.ConnID]*serverConn
	timer clock.Instant // of the next whatServerTimer

	// open has the requests that the node must reply to, even on closed
	// connections. clientRequests counts those of clients.
	open           map[broker.Caller]openRequest
	clientRequests int
}

// serverConn is an accepted connection.
type serverConn struct {
	*transport.Conn
	id        simnet.ConnID
	client    bool // it is from a client, not from another node
	secured   bool // it requires SASL
	scheduled bool // a whatServe is pending
	eof       bool // the other side has closed; its requests are still read
}

// openRequest is a request without a response yet. due is the deadline of a Fetch, and otherwise
// clock.Never.
type openRequest struct {
	client bool
	due    clock.Instant // by the node's clock
}

func newServer(m *Machine) *server {
	cfg, drawn := transport.DefaultConfig(), m.cluster.Config.Admission
	cfg.RequestMemory = cmp.Or(drawn.MemoryBytes, cfg.RequestMemory)
	cfg.InFlight = cmp.Or(int(drawn.InFlight), cfg.InFlight)
	cfg.FrameTimeout = cmp.Or(time.Duration(drawn.FrameMillis)*time.Millisecond, cfg.FrameTimeout)
	return &server{
		m: m, state: transport.NewServer(cfg), timer: clock.Never,
		conns: map[simnet.ConnID]*serverConn{}, open: map[broker.Caller]openRequest{},
	}
}

// listener is one port of a server.
type listener struct {
	s        *server
	port     simnet.Port
	endpoint transport.Endpoint
}

// listen opens a port. Endpoint.Self marks the peer listener, which other nodes reach at simnet.PeerPort and
// clients at simnet.ControllerPort.
func (s *server) listen(port simnet.Port) {
	l := &listener{s, port, transport.Endpoint{Host: s.m.Name, Port: clientPort, RemoteHost: "client"}}
	switch self := s.m.hello(); port {
	case simnet.PeerPort:
		l.endpoint.Self, l.endpoint.Port, l.endpoint.RemoteHost = &self, peerPort, "peer"
	case simnet.ControllerPort:
		l.endpoint.Self, l.endpoint.Port = &self, peerPort
	case simnet.SASLPort:
		l.endpoint.Listener, l.endpoint.Port = SASLListener, SASLPort
	}
	s.m.cluster.Net.Listen(s.m.Host(), port, l)
}

// Opened implements simnet.Peer.
func (l *listener) Opened(c simnet.ConnID) { l.s.m.arrive(arrival{to: l, conn: c, kind: opened}) }

// Received implements simnet.Peer.
func (l *listener) Received(c simnet.ConnID, p []byte) {
	l.s.m.arrive(arrival{to: l, conn: c, kind: received, data: p})
}

// Closed implements simnet.Peer.
func (l *listener) Closed(c simnet.ConnID, why simnet.Reason) {
	l.s.m.arrive(arrival{to: l, conn: c, kind: closed, why: why})
}

// handle processes a network event once the process is not paused (see Machine.arrive).
func (l *listener) handle(a arrival) {
	s := l.s
	c := s.conns[a.conn]
	switch {
	case a.kind == opened:
		conn, err := s.state.Accept(uint64(a.conn), l.endpoint)
		if err != nil {
			s.m.cluster.Net.Close(a.conn, simnet.Acceptor)
			return
		}
		c = &serverConn{Conn: conn, id: a.conn, client: l.port != simnet.PeerPort}
		if c.secured = l.port == simnet.SASLPort || l.port == simnet.ControllerPort; c.secured {
			conn.Secure(wire.Anonymous, l.endpoint.Host, s.m.cluster.SASL(s.m, uint64(a.conn), l.endpoint.Self != nil))
		}
		s.conns[a.conn] = c
	case c == nil: // the server has closed it
		return
	case a.kind == received:
		c.Feed(a.data)
	case a.why == simnet.PeerClosed:
		c.eof = true
	default:
		s.close(c)
	}
	s.read(c)
}

// alive reports whether both the process and the connection still exist.
func (s *server) alive(c *serverConn) bool {
	return s.m.server == s && s.m.Node != nil && s.conns[c.id] == c
}

// read gives the node every request that has arrived and is admitted.
func (s *server) read(c *serverConn) {
	m := s.m
	for s.alive(c) {
		var req broker.Request
		var ok bool
		var err error
		m.guard(func() { ok, err = c.Next(m.cluster.Kernel.Now(), &req) })
		switch {
		// A failed or expired login is no violation.
		case c.secured && (errors.Is(err, transport.ErrAuthentication) || errors.Is(err, transport.ErrClosed)):
			s.close(c)
		case err != nil:
			m.cluster.Check.Violate("requests can be decoded", "%v", err)
			s.close(c)
		case ok:
			s.dispatch(c, req)
		case c.eof && c.Need() == transport.NeedInput: // its last request has been read
			s.close(c)
		default:
			// The connection waits for input or for admission. It may have a response of its own to send,
			// such as one of the SASL exchange.
			if c.Writable() {
				s.schedule(c)
			}
			s.resume()
			s.arm(c)
			return
		}
	}
}

// dispatch gives a request to the node, and records it so that Reply can check the response.
func (s *server) dispatch(c *serverConn, req broker.Request) {
	if !wire.OneWay(req.Body) {
		// Only a Fetch has a deadline, and only if the node is already serving.
		due := clock.Never
		if f, ok := req.Body.(*kmsg.FetchRequest); ok && s.m.Serving() {
			due = s.m.Now().Add(time.Duration(f.MaxWaitMillis) * time.Millisecond)
			if c.client && !s.m.Node.Leased() { // without a lease it must first confirm that it leads
				due = max(due, s.m.Now().Add(partition.DefaultConfig().ConfirmTimeout))
			}
		}
		if s.open[req.Caller] = (openRequest{c.client, due}); c.client {
			s.clientRequests++
		}
	}
	s.m.step(req)
}

// Reply checks the node's response and queues it. It implements broker.Network. The response is sent in a
// later event, so the files to which its regions refer may change or disappear first, as in production.
func (s *server) Reply(to broker.Caller, r wire.Response) {
	m := s.m
	o, ok := s.open[to]
	if !ok {
		m.cluster.Check.Violate("one response per request", "response to %v, which is not pending", to)
		return
	}
	// A Fetch response is late if it comes after its deadline, after the last pause and after the last disk
	// read. All three are compared on the node's clock, with a microsecond of slack for rounding.
	if now := m.Now().Add(-time.Microsecond); now > max(o.due, m.clock.now(max(m.PausedUntil, m.readUntil))) {
		m.cluster.Check.Violate("fetch respects max wait", "%s responds %v late", m.Name, now.Sub(o.due))
	}
	if delete(s.open, to); o.client {
		s.clientRequests--
	}
	for _, tap := range m.cluster.Taps {
		tap.Replied(m, to, r)
	}
	s.state.Mute(to, r.Mute, m.cluster.Kernel.Now()) // throttles the connection (KIP-219)
	writable := s.state.Reply(to, r)
	if c := s.conns[simnet.ConnID(to.Conn)]; c != nil {
		m.repliedToClient = m.repliedToClient || c.client
		if m.cluster.Camera.Reply(to); writable {
			s.schedule(c)
		}
	}
	s.resume()
}

// Release is called when the node no longer needs the frame of a pending Produce. The frame is zeroed, as it
// may be overwritten in production, so that the checkers see any further use. It implements broker.Releaser.
func (s *server) Release(c broker.Caller) {
	if _, ok := s.open[c]; !ok {
		s.m.cluster.Check.Violate("only pending requests are released", "%v", c)
		return
	}
	clear(s.state.Release(c))
	s.resume()
}

// schedule arranges a call of serve for a connection after a short delay. c may be nil.
func (s *server) schedule(c *serverConn) {
	if c != nil && !c.scheduled {
		c.scheduled = true
		s.m.after(kernel.Skewed(s.m.delays, 0, 2*time.Millisecond), whatServe, uint64(c.id))
	}
}

// resume schedules the connections that were waiting for admission and may now continue.
func (s *server) resume() {
	for id, ok := s.state.Resumed(); ok; id, ok = s.state.Resumed() {
		s.schedule(s.conns[simnet.ConnID(id)])
	}
}

// serve sends a connection's responses and continues to read it.
func (s *server) serve(id simnet.ConnID) {
	c := s.conns[id]
	if c == nil {
		return
	}
	c.scheduled = false
	if c.Writable() {
		responses, sent := c.Take(nil), true
		for i := 0; i < len(responses) && sent; i++ {
			sent = s.send(c, &responses[i])
		}
		// Sent releases the responses, sent or not, and reports whether one of them ends the connection.
		var last bool
		if s.m.guard(func() { last = c.Sent(responses) }); last || !sent {
			s.close(c)
		}
	}
	if s.read(c); c.client {
		s.checkLeaks()
	}
}

// send encodes a response, reading its file regions from the simulated disk, and reports whether it was
// sent.
func (s *server) send(c *serverConn, r *transport.Response) bool {
	m := s.m
	var f wire.Frame
	var p []byte
	var err error
	m.guard(func() {
		if err = r.AppendTo(&f); err == nil {
			p, err = transport.Flatten(&f)
		}
	})
	// Holes are file regions. If a failed sync has evicted cached pages during this process, they may have
	// been read with wrong content, which the checker must excuse.
	if len(f.Holes) > 0 && m.sumDisks((*simdisk.Disk).Drops) > m.dropsAtBoot {
		m.cluster.Check.Dropped = true // the node is about to learn of it and stop
		m.cluster.Count("region sent after a failed sync")
	}
	switch {
	case m.powerLost():
		m.PowerOff()
	case m.Node == nil:
	case err != nil:
		m.cluster.Count("region could not be read")
		m.cluster.Kernel.Trace.Say(m.Name, err.Error())
		if e := (*storage.RegionError)(nil); errors.As(err, &e) {
			m.cluster.Check.ReadErrors = true
			m.step(broker.ReadFailed{RegionError: e})
		}
	default:
		m.cluster.Net.Send(c.id, simnet.Acceptor, p)
		// Poison what broker/tcp would reuse, so that a late reader is caught.
		frame := r.Reusable()
		for i := range frame {
			frame[i] = 0xdb
		}
		return true
	}
	return false
}

func (s *server) close(c *serverConn) {
	if !s.alive(c) {
		return
	}
	s.m.cluster.Net.Close(c.id, simnet.Acceptor)
	delete(s.conns, c.id)
	s.m.guard(func() { c.Close() })
	s.resume()
	s.m.step(broker.ConnClosed{Conn: uint64(c.id)})
	s.checkLeaks()
}

// arm sets the server's timer for the connection's next deadline, unless an earlier one is set.
func (s *server) arm(c *serverConn) {
	if at := c.Deadline(s.m.cluster.Kernel.Now()); at < s.timer {
		s.timer = at
		s.m.after(max(at.Sub(s.m.cluster.Kernel.Now()), 0), whatServerTimer, 0)
	}
}

// expire closes the connections that have timed out.
func (s *server) expire() {
	now := s.m.cluster.Kernel.Now()
	if now < s.timer {
		return
	}
	s.timer = clock.Never
	for _, id := range slices.Sorted(maps.Keys(s.conns)) {
		switch c := s.conns[id]; {
		case c == nil || !s.alive(c):
		case c.Expire(now) != nil:
			s.m.cluster.Count("connection timed out")
			s.close(c)
		default:
			s.resume()
			s.arm(c)
		}
	}
}

// busy reports whether a client request is pending or awaits admission.
func (s *server) busy() bool {
	return s.clientRequests > 0 || s.anyClient(func(c *serverConn) bool { return c.Need() == transport.NeedResume })
}

// checkLeaks verifies that a server without client requests holds nothing.
func (s *server) checkLeaks() {
	if s.clientRequests > 0 || s.anyClient(func(c *serverConn) bool { return !c.Idle() }) {
		return
	}
	if u := s.state.Usage(); u.MemoryBytes != 0 || u.Draining != 0 {
		s.m.cluster.Check.Violate("request memory is released", "%s is idle but holds %d bytes and %d closed connections", s.m.Name, u.MemoryBytes, u.Draining)
	}
}

func (s *server) anyClient(match func(*serverConn) bool) bool {
	for _, c := range s.conns { //pawl:unordered whether there is one
		if c.client && match(c) {
			return true
		}
	}
	return false
}
