// Package mesh builds ordered connections from messages that may be delayed,
// reordered or lost, as Maelstrom's are.
//
// Bytes arrive in order, or the connection fails at both ends: when a message is
// missing for too long, the peer has restarted, or it times out. Nothing is
// retransmitted; the caller opens a new connection, which has a new identity.
//
// A Mesh reads no clock, starts no goroutines and is not safe for concurrent use.
package mesh

import (
	"errors"
	"slices"
	"time"
)

// Type is the "type" field of every Frame.
const Type = "pawl_conn"

// FrameKind is the kind of a Frame.
type FrameKind string

// The kinds of frame.
const (
	Open   FrameKind = "open"   // requests a connection
	Opened FrameKind = "opened" // accepts it
	Data   FrameKind = "data"
	Alive  FrameKind = "alive" // a heartbeat, with the number of Data frames sent
	Close  FrameKind = "close" // the connection is closed or unknown
)

// Frame is the body of one message. An incarnation is the unique id of one process of a node, so it
// changes when the node restarts.
type Frame struct {
	Type string    `json:"type"` // always the constant Type
	What FrameKind `json:"what"` // the kind of this frame
	// Life is the incarnation of the process that opened the connection, and Conn numbers
	// that process's connections. The pair is unique.
	Life string `json:"life"`
	Conn uint64 `json:"conn"`
	Back bool   `json:"back,omitempty"` // sent towards the process that opened the connection
	By   string `json:"by"`             // the incarnation of the sending process
	Kind int    `json:"kind,omitempty"` // in Open: the connection's purpose, Conn.Kind
	// Seq numbers the Data frames from 0. In Alive it is the number sent so far.
	Seq  uint64 `json:"seq,omitempty"`
	Data []byte `json:"data,omitempty"`
}

var (
	// ErrReset means that the peer's process has restarted.
	ErrReset = errors.New("connection reset: the peer restarted")
	// ErrClosed means that the other end closed the connection.
	ErrClosed = errors.New("connection closed by the peer")
	// ErrGap means that a Data frame did not arrive.
	ErrGap = errors.New("message lost")
	// ErrTimeout means that nothing arrived within OpenTime or SilentTime.
	ErrTimeout = errors.New("peer timed out")
)

// Config holds the timeouts and limits of connections.
type Config struct {
	OpenTime   time.Duration // maximum wait for the peer to accept
	AliveEvery time.Duration // idle time after which a heartbeat is sent
	SilentTime time.Duration // maximum time without a frame from the peer
	GapTime    time.Duration // maximum wait for a missing Data frame
	MaxEarly   int           // maximum number of frames buffered behind a missing one
	MaxData    int           // maximum bytes in a Data frame; Send splits larger writes
}

// DefaultConfig keeps messages far below the 64 KiB limit of common line readers.
func DefaultConfig() Config {
	return Config{
		OpenTime: time.Second, AliveEvery: 500 * time.Millisecond, SilentTime: 3 * time.Second,
		GapTime: time.Second, MaxEarly: 4096, MaxData: 24 << 10,
	}
}

// Handler receives the events of one end of a connection. Its methods may use this and
// other connections.
type Handler interface {
	Opened()           // the peer has accepted; called only on the dialing side
	Received(p []byte) // the next bytes
	Closed(err error)  // it failed or the peer closed it; always the last call
}

// Mesh holds one node's connections.
type Mesh struct {
	cfg         Config
	incarnation string
	send        func(to string, f Frame)
	accept      func(c *Conn) Handler
	now         time.Time // the time of the latest Dial, Receive or Tick
	lastNumber  uint64    // number of the latest connection that this process dialed
	conns       []*Conn
}

// New returns a mesh without connections. incarnation identifies this process, and must be unique
// among all processes, past and future. send transmits a frame, and accept returns the handler of
// an inbound connection. Neither may call back into the mesh.
func New(cfg Config, incarnation string, send func(to string, f Frame), accept func(c *Conn) Handler) *Mesh {
	return &Mesh{cfg: cfg, incarnation: incarnation, send: send, accept: accept}
}

// Conn is one end of a connection.
//
// Invariant: received <= announced. The Data frames below received have been delivered to
// the handler, and all in outOfOrder are above it.
type Conn struct {
	// Peer is the other node. Kind is the purpose that the dialing side gave.
	Peer string
	Kind int

	mesh            *Mesh
	incarnation     string // of the process that dialed; Frame.Life
	number          uint64 // assigned by the process that dialed; Frame.Conn
	dialed          bool   // this end dialed
	handler         Handler
	peerIncarnation string // empty until the peer has accepted
	closed          bool

	sent       uint64            // number of Data frames sent
	received   uint64            // number of Data frames delivered to the handler
	announced  uint64            // number of Data frames that the peer is known to have sent
	outOfOrder map[uint64][]byte // undelivered Data frames, by Seq
	// gapSince is when the wait for the next Data frame in sequence began, or zero if no frame
	// is missing.
	gapSince     time.Time
	lastReceived time.Time
	lastSent     time.Time
}

// Dial opens a connection.
func (m *Mesh) Dial(now time.Time, to string, kind int, h Handler) *Conn {
	m.now = now
	m.lastNumber++
	c := m.add(&Conn{Peer: to, Kind: kind, incarnation: m.incarnation, number: m.lastNumber, dialed: true, handler: h})
	c.write(Frame{What: Open, Kind: kind})
	return c
}

func (m *Mesh) add(c *Conn) *Conn {
	c.mesh = m
	c.lastReceived = m.now
	c.outOfOrder = map[uint64][]byte{}
	m.conns = append(m.conns, c)
	return c
}

// Receive handles a frame from another node.
func (m *Mesh) Receive(now time.Time, from string, f Frame) {
	m.now = now
	c := m.find(from, f)
	switch {
	case c != nil:
		c.receive(f)
	case f.What == Open && !f.Back && m.isNewest(from, f):
		m.acceptOpen(from, f)
	// The connection is unknown or its Open is outdated, so tell the sender to close it. A Close is
	// never answered, or two nodes could exchange them forever.
	case f.What != Close:
		m.send(from, Frame{Type: Type, What: Close, Life: f.Life, Conn: f.Conn, Back: !f.Back, By: m.incarnation})
	}
}

// find returns the connection that a frame belongs to, or nil. A frame with Back set belongs to a
// connection that this end dialed.
func (m *Mesh) find(from string, f Frame) *Conn {
	i := slices.IndexFunc(m.conns, func(c *Conn) bool {
		return c.Peer == from && c.dialed == f.Back && c.incarnation == f.Life && c.number == f.Conn
	})
	if i < 0 {
		return nil
	}
	return m.conns[i]
}

// isNewest reports whether an Open is current: no later connection of the same kind from
// the same process has been accepted.
func (m *Mesh) isNewest(from string, f Frame) bool {
	return !slices.ContainsFunc(m.conns, func(c *Conn) bool {
		return !c.dialed && c.Peer == from && c.Kind == f.Kind && c.incarnation == f.Life && c.number > f.Conn
	})
}

// acceptOpen accepts a connection and closes the peer's previous one of that kind. A node
// dials again only after it has abandoned the previous connection.
func (m *Mesh) acceptOpen(from string, f Frame) {
	for _, c := range slices.Clone(m.conns) {
		if !c.closed && !c.dialed && c.Peer == from && c.Kind == f.Kind {
			c.closeLocally(ErrClosed)
		}
	}
	c := m.add(&Conn{Peer: from, Kind: f.Kind, incarnation: f.Life, number: f.Conn, peerIncarnation: f.By})
	c.handler = m.accept(c)
	c.write(Frame{What: Opened})
}

// Tick fails the connections that have timed out, and sends heartbeats on idle ones.
func (m *Mesh) Tick(now time.Time) {
	m.now = now
	for _, c := range slices.Clone(m.conns) {
		idle := now.Sub(c.lastReceived)
		accepted := c.peerIncarnation != ""
		switch {
		case c.closed:
		case !accepted && idle > m.cfg.OpenTime, idle > m.cfg.SilentTime:
			c.fail(ErrTimeout)
		case !c.gapSince.IsZero() && now.Sub(c.gapSince) > m.cfg.GapTime:
			c.fail(ErrGap)
		case accepted && now.Sub(c.lastSent) >= m.cfg.AliveEvery:
			c.write(Frame{What: Alive, Seq: c.sent})
		}
	}
}

func (c *Conn) receive(f Frame) {
	// The frame is from another process than the one this connection was made with. If it is a
	// Close, the peer has restarted and does not know the connection.
	if c.peerIncarnation != "" && f.By != c.peerIncarnation {
		if f.What == Close {
			c.closeLocally(ErrReset)
		}
		return
	}
	c.lastReceived = c.mesh.now
	switch f.What {
	case Opened:
		if c.peerIncarnation == "" {
			c.peerIncarnation = f.By
			c.handler.Opened()
		}
	case Close:
		c.closeLocally(ErrClosed)
	case Alive:
		c.announced = max(c.announced, f.Seq)
	case Data:
		c.announced = max(c.announced, f.Seq+1)
		if f.Seq >= c.received {
			c.outOfOrder[f.Seq] = f.Data
		}
		c.deliver()
	}
	// A Data frame is missing if the peer has announced more than were delivered. Start or stop the
	// timer for it, or fail at once if too many frames wait behind it.
	switch {
	case c.closed:
	case len(c.outOfOrder) > c.mesh.cfg.MaxEarly:
		c.fail(ErrGap)
	case c.received == c.announced:
		c.gapSince = time.Time{}
	case c.gapSince.IsZero():
		c.gapSince = c.mesh.now
	}
}

// deliver passes the frames that are next in sequence to the handler.
func (c *Conn) deliver() {
	for !c.closed {
		p, ok := c.outOfOrder[c.received]
		if !ok {
			return
		}
		delete(c.outOfOrder, c.received)
		c.received++
		c.gapSince = time.Time{} // the next gap gets its own timeout
		c.handler.Received(p)
	}
}

// Send sends p in frames of at most MaxData bytes. It does nothing on a closed connection.
func (c *Conn) Send(p []byte) {
	for len(p) > 0 && !c.closed {
		n := min(len(p), c.mesh.cfg.MaxData)
		c.write(Frame{What: Data, Seq: c.sent, Data: p[:n:n]})
		c.sent++
		p = p[n:]
	}
}

// Close closes the connection without calling its handler.
func (c *Conn) Close() {
	if !c.closed {
		c.write(Frame{What: Close})
		c.remove()
	}
}

// fail closes the connection at both ends and notifies the handler.
func (c *Conn) fail(err error) {
	c.write(Frame{What: Close})
	c.closeLocally(err)
}

// closeLocally closes this end and notifies the handler, without telling the peer.
func (c *Conn) closeLocally(err error) {
	c.remove()
	c.handler.Closed(err)
}

func (c *Conn) remove() {
	c.closed, c.outOfOrder = true, nil
	c.mesh.conns = slices.DeleteFunc(c.mesh.conns, func(o *Conn) bool { return o == c })
}

func (c *Conn) write(f Frame) {
	f.Type = Type
	f.Life = c.incarnation
	f.Conn = c.number
	f.Back = !c.dialed
	f.By = c.mesh.incarnation
	c.lastSent = c.mesh.now
	c.mesh.send(c.Peer, f)
}
