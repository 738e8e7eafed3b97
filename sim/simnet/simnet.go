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

// Host names a machine; who has which number is the world's to say.
type Host int

// Port names what a host can be asked for.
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

// ConnID names a connection; none is used twice in a run. The first is 1.
type ConnID uint64

// Side is an end of a connection, and the direction that starts at it.
type Side uint8

const (
	Dialer Side = iota
	Acceptor
)

func (s Side) other() Side { return 1 - s }

// Reason says why a connection ended.
type Reason string

// The reasons.
const (
	Refused    Reason = "refused"  // nobody listened
	WasReset   Reason = "reset"    // what was on its way is lost
	PeerClosed Reason = "closed"   // everything sent before has arrived
	PeerIsGone Reason = "dangling" // the peer's machine does not know the connection
)

// Peer has one end of connections.
type Peer interface {
	// Opened says the connection can be used.
	Opened(c ConnID)
	// Received gives bytes, which belong to whoever sent them and are not
	// changed any more.
	Received(c ConnID, p []byte)
	// Closed says the connection has ended at this end.
	Closed(c ConnID, why Reason)
}

// Config is how the network behaves when nothing is wrong.
type Config struct {
	MinDelay, MaxDelay time.Duration // one way
	SplitPercent       int           // how many of 100 sends are cut in pieces
}

// A Watcher is told what connections carry. It changes nothing.
type Watcher interface {
	// Dialed says between whom a connection is, before anything is sent.
	Dialed(c ConnID, from, to Host, port Port)
	// Sent is what one end has given to Send, and does not change.
	Sent(c ConnID, from Side, p []byte)
	// Arrived says that so many more of the bytes that one end has sent are at the
	// other, which is about to get them.
	Arrived(c ConnID, from Side, bytes int)
	// Lost says that what is still on its way from one end never arrives.
	Lost(c ConnID, from Side)
}

// Net is the network. It is driven by the kernel.
type Net struct {
	Watch Watcher // may be nil

	k     *kernel.Kernel
	cfg   Config
	hosts map[Host]*host
	paths map[[2]Host]*path // by where from and where to
	order []*path           // as they came
	conns map[ConnID]*conn
	last  ConnID
	hits  [faults]int64

	delivered int64   // packets
	fuses     []int64 // which of them take their connections with them
	struck    *conn   // the first connection that ended so
	followed  []bool  // see Followed
	held      []held  // by Hold, since Heal
}

// host is a machine; it refuses where nobody listens.
type host struct {
	peers [ports]Peer
	on    bool    // it has power
	busy  int     // how many faults make it refuse who dials
	conns []*conn // that have an end here, oldest first; some may have ended
	prune int     // when conns is as long as that, those that ended are left out
}

// path is the way from one host to another.
type path struct {
	to     *host
	silent int           // how many faults keep it silent
	greedy int           // how many faults let it swallow what is large
	extra  time.Duration // on top of each delay
	kilo   time.Duration // how long 1,000 bytes take, beside that
	conns  []*conn       // that use it, oldest first; some may have ended
	prune  int
	dials  [ports]uint64 // how many connections were asked for, which names their random numbers
}

func (p *path) open() bool { return p.silent == 0 && p.to.on }

// takes says whether a packet gets through.
func (p *path) takes(q *packet) bool {
	return p.open() && (p.greedy == 0 || len(q.data) <= smallPacket)
}

// smallPacket is how many bytes get through where the path between two hosts takes less
// than they believe, and nobody tells them: what IPv6 promises, less the headers.
const smallPacket = 1220

type conn struct {
	id       ConnID
	hosts    [2]*host
	port     Port
	peers    [2]Peer // nil once the end is closed
	ways     [2]way
	loseNext bool
	over     bool // it is forgotten
}

// way is one direction of a connection.
type way struct {
	path    *path
	rng     *rand.Rand
	queue   []packet // by due; those from head on are on their way
	head    int
	lastDue clock.Instant
}

func (w *way) empty() bool { return w.head == len(w.queue) }

func (w *way) front() *packet { return &w.queue[w.head] }

func (w *way) pop() packet {
	p := w.queue[w.head]
	w.queue[w.head] = packet{}
	if w.head++; w.head == len(w.queue) {
		w.queue, w.head = w.queue[:0], 0
	}
	return p
}

type packet struct {
	due  clock.Instant
	kind kind
	data []byte
	why  Reason
}

type kind uint8

const (
	syn    kind = iota // the dialer asks
	synAck             // the acceptor agrees
	data
	fin // Closed at the other end
)

// New returns a network without hosts.
func New(k *kernel.Kernel, cfg Config) *Net {
	return &Net{k: k, cfg: cfg, hosts: map[Host]*host{}, paths: map[[2]Host]*path{}, conns: map[ConnID]*conn{}}
}

// Listen makes a host, which has power then, take connections at a port.
func (n *Net) Listen(at Host, port Port, p Peer) {
	h := n.host(at)
	h.peers[port] = p
	n.powerOn(h)
}

// Exit ends the process on a host: its connections are reset, and nobody
// listens. It hears nothing of it itself.
func (n *Net) Exit(at Host) {
	h := n.host(at)
	n.silence(h, func(c *conn, side Side) { n.post(c, side, packet{kind: fin, why: WasReset}) })
	n.powerOn(h)
}

// PowerOff ends the process on a host without a word.
func (n *Net) PowerOff(at Host) {
	h := n.host(at)
	n.silence(h, func(*conn, Side) {})
	h.on = false
}

func (n *Net) silence(h *host, tell func(*conn, Side)) {
	for _, c := range h.conns {
		for side := range c.peers {
			if c.hosts[side] == h && c.peers[side] != nil {
				c.peers[side] = nil
				n.drop(c, Side(side))
				tell(c, Side(side))
			}
		}
	}
	h.peers, h.conns = [ports]Peer{}, nil
}

// PowerOn gives a host power again; Listen may come later.
func (n *Net) PowerOn(at Host) { n.powerOn(n.host(at)) }

func (n *Net) powerOn(h *host) {
	if h.on {
		return
	}
	h.on = true
	for _, p := range n.order {
		if p.to == h {
			n.kick(p)
		}
	}
}

// Dial opens a connection from one host to a port of another. Opened or Closed
// follows, unless the way is silent or the other host has no power.
func (n *Net) Dial(from, to Host, port Port, p Peer) ConnID {
	n.last++
	c := &conn{id: n.last, port: port, hosts: [2]*host{n.host(from), n.host(to)}, peers: [2]Peer{Dialer: p}}
	there := n.path(from, to)
	there.dials[port]++
	for side, path := range [2]*path{there, n.path(to, from)} {
		c.ways[side] = way{path: path, rng: n.k.Stream("link", uint64(from), uint64(to), uint64(port), there.dials[port], uint64(side))}
		path.conns = remember(path.conns, &path.prune, c)
	}
	c.hosts[Dialer].conns = remember(c.hosts[Dialer].conns, &c.hosts[Dialer].prune, c)
	n.conns[c.id] = c
	if n.Watch != nil {
		n.Watch.Dialed(c.id, from, to, port)
	}
	n.post(c, Dialer, packet{kind: syn})
	return c.id
}

// remember adds a connection to a list, and leaves out those that are over when
// the list has doubled.
func remember(list []*conn, prune *int, c *conn) []*conn {
	if len(list) >= max(*prune, 16) {
		alive := list[:0]
		for _, old := range list {
			if !old.over {
				alive = append(alive, old)
			}
		}
		clear(list[len(alive):])
		list = alive
		*prune = 2 * len(list)
	}
	return append(list, c)
}

// Send sends p, which must not change any more.
func (n *Net) Send(id ConnID, from Side, p []byte) {
	c := n.conns[id]
	if c == nil || c.peers[from] == nil || len(p) == 0 {
		return
	}
	if n.Watch != nil {
		n.Watch.Sent(id, from, p)
	}
	if from == Acceptor && c.loseNext {
		n.hits[LostResponse]++
		n.reset(c)
		return
	}
	rng := c.ways[from].rng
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

// Close ends the connection at one end. The other end gets what was sent
// before, then Closed.
func (n *Net) Close(id ConnID, from Side) {
	c := n.conns[id]
	if c == nil || c.peers[from] == nil {
		return
	}
	c.peers[from] = nil
	n.post(c, from, packet{kind: fin, why: PeerClosed})
	n.forget(c)
}

// drop loses what is on its way from one end.
func (n *Net) drop(c *conn, from Side) {
	if n.Watch != nil {
		n.Watch.Lost(c.id, from)
	}
	c.ways[from].queue, c.ways[from].head = nil, 0
}

// post puts a packet on its way.
func (n *Net) post(c *conn, from Side, p packet) {
	w := &c.ways[from]
	delay := kernel.Skewed(w.rng, n.cfg.MinDelay, n.cfg.MaxDelay) + w.path.extra
	p.due = max(w.lastDue, n.k.Now().Add(delay)).Add(time.Duration(len(p.data)) * w.path.kilo / 1000)
	w.lastDue = p.due
	w.queue = append(w.queue, p)
	n.k.At(p.due, n, kernel.What(from), uint64(c.id))
}

// kick sends on what waited until a path was open, or wide.
func (n *Net) kick(p *path) {
	if !p.open() {
		return
	}
	for _, c := range p.conns {
		for side := range c.ways {
			if w := &c.ways[side]; w.path == p && !w.empty() {
				n.hurry(c, Side(side))
			}
		}
	}
}

// hurry lets what one end of a connection has sent arrive soon, unless the path is narrow.
func (n *Net) hurry(c *conn, from Side) {
	w, soon := &c.ways[from], n.k.Now().Add(n.cfg.MaxDelay)
	if w.path.kilo == 0 {
		w.hasten(soon)
	}
	n.k.At(soon, n, kernel.What(from), uint64(c.id))
}

// hasten makes everything that is on its way arrive by an instant.
func (w *way) hasten(by clock.Instant) {
	for i := range w.queue[w.head:] {
		w.queue[w.head+i].due = min(w.queue[w.head+i].due, by)
	}
	w.lastDue = min(w.lastDue, by)
}

// Happen delivers what is due on one way of one connection.
func (n *Net) Happen(from kernel.What, id uint64) {
	c := n.conns[ConnID(id)]
	if c == nil {
		return
	}
	w := &c.ways[from]
	for !w.empty() && w.front().due <= n.k.Now() && w.path.takes(w.front()) {
		n.deliver(c, Side(from), w.pop())
	}
	n.forget(c)
}

func (n *Net) deliver(c *conn, from Side, p packet) {
	n.delivered++
	if n.struck != nil {
		n.followed = append(n.followed, c != n.struck && c.port == n.struck.port && c.hosts == n.struck.hosts)
	}
	if slices.Contains(n.fuses, n.delivered) {
		if n.struck == nil {
			n.struck = c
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
		if l == nil || h.busy > 0 {
			n.post(c, Acceptor, packet{kind: fin, why: Refused})
			return
		}
		c.peers[Acceptor] = l
		h.conns = remember(h.conns, &h.prune, c)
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

// forget drops a connection that has no end and nothing on its way to one.
func (n *Net) forget(c *conn) {
	for _, p := range c.peers {
		if p != nil {
			return
		}
	}
	if c.ways[Dialer].empty() && c.ways[Acceptor].empty() {
		c.over = true
		delete(n.conns, c.id)
	}
}

// Carries says whether anything is on its way on a connection to a port.
func (n *Net) Carries(port Port) bool {
	for _, c := range n.conns { //pawl:unordered whether there is one
		if c.port == port && !(c.ways[Dialer].empty() && c.ways[Acceptor].empty()) {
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
