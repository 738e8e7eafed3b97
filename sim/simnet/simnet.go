// Package simnet simulates TCP connections between hosts.
//
// # Fault model
//
// Bytes arrive in order, once and unchanged, or the connection ends. A send may
// be split into segments with separate delays.
//
// Each direction of a link can be blocked (Mute). Data then waits, as with TCP
// retransmission, and arrives when the link heals unless the connection has
// been closed. Half-open links and network partitions are built from this.
//
// A direction can drop large packets (Swallow), which stalls the data behind
// them, or have limited bandwidth (Narrow).
//
// A reset discards data in flight and reaches each end after a delay. A request
// may thus take effect while its response is lost; LoseNextResponse forces
// that.
//
// A process exit resets its connections. A power cut is silent: data sent to
// the machine waits, and after the reboot the connection is unknown.
package simnet

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// Host identifies a machine. The caller assigns the numbers.
type Host int

// Port identifies a listener of a host.
type Port uint8

// The ports of a node.
const (
	ClientPort Port = iota
	PeerPort
	// SASLPort is a second client listener, which requires a login.
	SASLPort
	// ControllerPort is the peer listener as clients reach it.
	ControllerPort

	ports
)

// ConnID identifies a connection. Ids start at 1 and are not reused within a run.
type ConnID uint64

// Side is one end of a connection. It also denotes the direction that starts at that end.
type Side uint8

const (
	Dialer Side = iota
	Acceptor
)

func (s Side) other() Side { return 1 - s }

// Reason is the cause of a connection's end.
type Reason string

// The reasons.
const (
	Refused    Reason = "refused"  // there was no listener
	WasReset   Reason = "reset"    // data in flight was lost
	PeerClosed Reason = "closed"   // all data sent before the close has arrived
	PeerIsGone Reason = "dangling" // the peer's machine does not know the connection
)

// Peer receives the events at one end of its connections.
type Peer interface {
	// Opened reports that the connection is established.
	Opened(c ConnID)
	// Received delivers bytes. They alias the sender's buffer and must not be modified.
	Received(c ConnID, p []byte)
	// Closed reports that the connection has ended at this end.
	Closed(c ConnID, why Reason)
}

// Config is the network's behaviour without faults.
type Config struct {
	MinDelay, MaxDelay time.Duration // one way
	SplitPercent       int           // percentage of sends that are split into segments
}

// A Watcher observes the traffic of all connections without affecting it.
type Watcher interface {
	// Dialed reports a new connection, before any data is sent on it.
	Dialed(c ConnID, from, to Host, port Port)
	// Sent reports the bytes that one end passed to Send. They must not be modified.
	Sent(c ConnID, from Side, p []byte)
	// Arrived reports the number of further bytes from one end that are about to be
	// delivered to the other.
	Arrived(c ConnID, from Side, bytes int)
	// Lost reports that the data in flight from one end is discarded.
	Lost(c ConnID, from Side)
}

// Net is the network. It is driven by the kernel.
type Net struct {
	Watch Watcher // may be nil

	k     *kernel.Kernel
	cfg   Config
	hosts map[Host]*host
	paths map[[2]Host]*path // by source and destination
	order []*path           // in order of creation
	conns map[ConnID]*conn
	last  ConnID        // the latest id issued
	hits  [faults]int64 // see Hits

	delivered  int64   // number of packets delivered
	resetAt    []int64 // numbers of the packets at which ResetAt resets the connection
	firstReset *conn   // the first connection that ResetAt reset
	followed   []bool  // see Followed
	held       []held  // directions delayed by Hold since the last Heal
}

// host is a machine. It rejects connections to ports without a listener.
type host struct {
	peers     [ports]Peer // the listeners, by port
	on        bool        // powered on
	rejecting int         // number of active faults that make it reject connections
	conns     []*conn     // connections with an end here, oldest first; some may have ended
	prune     int         // length of conns at which ended connections are removed
}

// path is the one-way link from one host to another.
type path struct {
	to         *host
	blocked    int           // number of active faults that block it
	blackHoles int           // number of active faults that drop its large packets
	extra      time.Duration // added to every delay
	perKB      time.Duration // transmission time of 1,000 bytes
	conns      []*conn       // connections that use it, oldest first; some may have ended
	prune      int           // as in host
	dials      [ports]uint64 // connection attempts so far; keys each connection's random stream
}

// open reports whether the link is unblocked and its destination has power.
func (p *path) open() bool { return p.blocked == 0 && p.to.on }

// passes reports whether a packet can be delivered now.
func (p *path) passes(q *packet) bool {
	return p.open() && (p.blackHoles == 0 || len(q.data) <= smallPacket)
}

// smallPacket is the largest payload that passes a path MTU black hole: the minimum IPv6
// MTU minus the headers.
const smallPacket = 1220

// conn is a connection. Its arrays are indexed by Side, and a stream starts at its side.
type conn struct {
	id       ConnID
	hosts    [2]*host
	port     Port
	peers    [2]Peer // nil once the end is closed
	streams  [2]stream
	loseNext bool // set by LoseNextResponse
	ended    bool // removed from Net.conns
}

// stream is one direction of a connection.
type stream struct {
	path    *path
	rng     *rand.Rand
	queue   []packet // ordered by due time; those from head on are in flight
	head    int
	lastDue clock.Instant // when the latest packet is due; no later one is due before it
}

func (w *stream) empty() bool { return w.head == len(w.queue) }

func (w *stream) front() *packet { return &w.queue[w.head] }

func (w *stream) pop() packet {
	p := w.queue[w.head]
	w.queue[w.head] = packet{}
	if w.head++; w.head == len(w.queue) {
		w.queue, w.head = w.queue[:0], 0
	}
	return p
}

// packet is a TCP segment in flight. It is delivered at due, or later if its path is blocked.
type packet struct {
	due  clock.Instant
	kind kind
	data []byte
	why  Reason // of a fin
}

type kind uint8

const (
	syn    kind = iota // connection request
	synAck             // connection accepted
	data
	fin // delivered as Closed
)

// New returns a network without hosts.
func New(k *kernel.Kernel, cfg Config) *Net {
	return &Net{k: k, cfg: cfg, hosts: map[Host]*host{}, paths: map[[2]Host]*path{}, conns: map[ConnID]*conn{}}
}

// Listen powers a host on and makes p accept its connections at a port.
func (n *Net) Listen(at Host, port Port, p Peer) {
	h := n.host(at)
	h.peers[port] = p
	n.powerOn(h)
}

// Exit simulates the exit of a host's process: its listeners close and its connections are
// reset. The process itself receives no events.
func (n *Net) Exit(at Host) {
	h := n.host(at)
	n.closeAll(h, func(c *conn, side Side) { n.post(c, side, packet{kind: fin, why: WasReset}) })
	n.powerOn(h)
}

// PowerOff simulates a power cut. Unlike Exit, it does not notify the other ends.
func (n *Net) PowerOff(at Host) {
	h := n.host(at)
	n.closeAll(h, func(*conn, Side) {})
	h.on = false
}

// closeAll closes a host's listeners and its ends of all connections, and discards what they have in flight.
// It calls notify for each such end.
func (n *Net) closeAll(h *host, notify func(*conn, Side)) {
	for _, c := range h.conns {
		for side := range c.peers {
			if c.hosts[side] == h && c.peers[side] != nil {
				c.peers[side] = nil
				n.drop(c, Side(side))
				notify(c, Side(side))
			}
		}
	}
	h.peers, h.conns = [ports]Peer{}, nil
}

// PowerOn restores a host's power, without starting any listener.
func (n *Net) PowerOn(at Host) { n.powerOn(n.host(at)) }

func (n *Net) powerOn(h *host) {
	if h.on {
		return
	}
	h.on = true
	for _, p := range n.order {
		if p.to == h {
			n.resume(p)
		}
	}
}

// Dial opens a connection from one host to a port of another. p then receives Opened or
// Closed, unless the link is blocked or the other host is powered off.
func (n *Net) Dial(from, to Host, port Port, p Peer) ConnID {
	n.last++
	c := &conn{id: n.last, port: port, hosts: [2]*host{n.host(from), n.host(to)}, peers: [2]Peer{Dialer: p}}
	forward := n.path(from, to)
	forward.dials[port]++
	for side, path := range [2]*path{forward, n.path(to, from)} {
		c.streams[side] = stream{path: path, rng: n.k.Stream("link", uint64(from), uint64(to), uint64(port), forward.dials[port], uint64(side))}
		path.conns = appendConn(path.conns, &path.prune, c)
	}
	c.hosts[Dialer].conns = appendConn(c.hosts[Dialer].conns, &c.hosts[Dialer].prune, c)
	n.conns[c.id] = c
	if n.Watch != nil {
		n.Watch.Dialed(c.id, from, to, port)
	}
	n.post(c, Dialer, packet{kind: syn})
	return c.id
}

// appendConn appends a connection to a list. Whenever the list has doubled, it first
// removes the connections that have ended.
func appendConn(list []*conn, prune *int, c *conn) []*conn {
	if len(list) >= max(*prune, 16) {
		alive := list[:0]
		for _, old := range list {
			if !old.ended {
				alive = append(alive, old)
			}
		}
		clear(list[len(alive):])
		list = alive
		*prune = 2 * len(list)
	}
	return append(list, c)
}

// Send sends p, which the caller must not modify afterwards.
func (n *Net) Send(id ConnID, from Side, p []byte) {
	c := n.conns[id]
	if c == nil || c.peers[from] == nil || len(p) == 0 {
		return
	}
	if n.Watch != nil {
		n.Watch.Sent(id, from, p)
	}
	// LoseNextResponse was called: this response is lost with the connection.
	if from == Acceptor && c.loseNext {
		n.hits[LostResponse]++
		n.reset(c)
		return
	}
	// Sometimes split the send into up to four segments.
	rng := c.streams[from].rng
	if kernel.Percent(rng, n.cfg.SplitPercent) {
		n.hits[Split]++
		for range 1 + rng.IntN(3) {
			if len(p) < 2 {
				break
			}
			at := 1 + rng.IntN(len(p)-1)
			n.post(c, from, packet{kind: data, data: p[:at]})
			p = p[at:]
		}
	}
	n.post(c, from, packet{kind: data, data: p})
}

// Close closes one end of a connection. The other end receives the data that was already
// sent, then Closed.
func (n *Net) Close(id ConnID, from Side) {
	c := n.conns[id]
	if c == nil || c.peers[from] == nil {
		return
	}
	c.peers[from] = nil
	n.post(c, from, packet{kind: fin, why: PeerClosed})
	n.forget(c)
}

// drop discards the packets in flight from one end.
func (n *Net) drop(c *conn, from Side) {
	if n.Watch != nil {
		n.Watch.Lost(c.id, from)
	}
	c.streams[from].queue, c.streams[from].head = nil, 0
}

// post queues a packet and schedules its delivery. The packet is due after a random delay but not before its
// predecessor, plus its transmission time on a link with limited bandwidth.
func (n *Net) post(c *conn, from Side, p packet) {
	w := &c.streams[from]
	delay := kernel.Skewed(w.rng, n.cfg.MinDelay, n.cfg.MaxDelay) + w.path.extra
	p.due = max(w.lastDue, n.k.Now().Add(delay)).Add(time.Duration(len(p.data)) * w.path.perKB / 1000)
	w.lastDue = p.due
	w.queue = append(w.queue, p)
	n.k.At(p.due, n, kernel.What(from), uint64(c.id)) // calls Happen
}

// resume schedules the packets that were waiting for a fault on the path to end.
func (n *Net) resume(p *path) {
	if !p.open() {
		return
	}
	for _, c := range p.conns {
		for side := range c.streams {
			if w := &c.streams[side]; w.path == p && !w.empty() {
				n.expedite(c, Side(side))
			}
		}
	}
}

// expedite schedules the packets in flight from one end for delivery within MaxDelay,
// unless the path's bandwidth is limited.
func (n *Net) expedite(c *conn, from Side) {
	w, soon := &c.streams[from], n.k.Now().Add(n.cfg.MaxDelay)
	if w.path.perKB == 0 {
		w.capDue(soon)
	}
	n.k.At(soon, n, kernel.What(from), uint64(c.id))
}

// capDue makes all packets in flight due at or before the given instant.
func (w *stream) capDue(by clock.Instant) {
	for i := range w.queue[w.head:] {
		w.queue[w.head+i].due = min(w.queue[w.head+i].due, by)
	}
	w.lastDue = min(w.lastDue, by)
}

// Happen implements kernel.Handler. It delivers the packets that are due in one direction of one connection:
// from is the sending Side, and id the ConnID. A packet that cannot pass stays queued, with all those behind
// it, until resume schedules another event.
func (n *Net) Happen(from kernel.What, id uint64) {
	c := n.conns[ConnID(id)]
	if c == nil {
		return
	}
	w := &c.streams[from]
	for !w.empty() && w.front().due <= n.k.Now() && w.path.passes(w.front()) {
		n.deliver(c, Side(from), w.pop())
	}
	n.forget(c)
}

// deliver hands a packet to the other end of its connection, unless ResetAt has selected it to be lost.
func (n *Net) deliver(c *conn, from Side, p packet) {
	n.delivered++
	// Record whether a retry after the first such reset could be in this packet; see Followed.
	if n.firstReset != nil {
		n.followed = append(n.followed, c != n.firstReset && c.port == n.firstReset.port && c.hosts == n.firstReset.hosts)
	}
	if slices.Contains(n.resetAt, n.delivered) {
		if n.firstReset == nil {
			n.firstReset = c
		}
		n.Reset(c.id)
		return
	}
	side := from.other()
	to := c.peers[side]
	n.k.Trace.Event("net", packetNames[p.kind], uint64(c.id), uint64(from), uint64(len(p.data)))
	switch p.kind {
	case syn:
		h := c.hosts[Acceptor]
		l := h.peers[c.port]
		if l == nil || h.rejecting > 0 {
			n.post(c, Acceptor, packet{kind: fin, why: Refused})
			return
		}
		c.peers[Acceptor] = l
		h.conns = appendConn(h.conns, &h.prune, c)
		l.Opened(c.id)
		n.post(c, Acceptor, packet{kind: synAck})
	case synAck:
		if to != nil {
			to.Opened(c.id)
		}
	case data:
		n.k.Trace.Bytes(p.data)
		if to != nil {
			if n.Watch != nil {
				n.Watch.Arrived(c.id, from, len(p.data))
			}
			to.Received(c.id, p.data)
			return
		}
		// The receiving end is closed. The data is lost, and the sender is told if it is still open.
		if n.Watch != nil {
			n.Watch.Lost(c.id, from)
		}
		if c.peers[from] != nil {
			n.post(c, side, packet{kind: fin, why: PeerIsGone})
		}
	case fin:
		if to != nil {
			c.peers[side] = nil
			to.Closed(c.id, p.why)
		}
	}
}

var packetNames = [...]string{"syn", "syn-ack", "data", "fin"}

// forget removes a connection once both ends are closed and no packet is in flight.
func (n *Net) forget(c *conn) {
	for _, p := range c.peers {
		if p != nil {
			return
		}
	}
	if c.streams[Dialer].empty() && c.streams[Acceptor].empty() {
		c.ended = true
		delete(n.conns, c.id)
	}
}

// Carries reports whether any connection to a port has packets in flight.
func (n *Net) Carries(port Port) bool {
	for _, c := range n.conns { //pawl:unordered whether there is one
		if c.port == port && !(c.streams[Dialer].empty() && c.streams[Acceptor].empty()) {
			return true
		}
	}
	return false
}

func (n *Net) host(at Host) *host {
	h := n.hosts[at]
	if h == nil {
		h = &host{on: true}
		n.hosts[at] = h
	}
	return h
}

func (n *Net) path(from, to Host) *path {
	key := [2]Host{from, to}
	p := n.paths[key]
	if p == nil {
		p = &path{to: n.host(to)}
		n.paths[key] = p
		n.order = append(n.order, p)
	}
	return p
}
