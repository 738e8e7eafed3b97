// Package peer implements broker.Peers over TCP. Inbound connections are in
// package tcp.
//
// It keeps one transport.Link per peer and wire.Link. A link has a goroutine
// that dials, reads and decodes, and while connected one that encodes and writes.
package peer

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
)

// Carrier holds a node's outbound connections to the other nodes and sends requests over them.
type Carrier struct {
	cfg       Config
	self      wire.PeerHello
	log       *slog.Logger
	post      func(...broker.Event)
	start     time.Time // instant zero
	duplicate duplicate
	handshake Handshake // or nil

	mu    sync.Mutex
	peers map[metadata.NodeID]*links
	over  bool // Close was called

	workers sync.WaitGroup
}

// links are the links to one node.
type links struct {
	peer   wire.Peer
	links  [wire.LinkCount]*link
	hangUp context.CancelFunc
}

// New returns a Carrier without peers. self identifies this node in handshakes.
func New(cfg Config, self wire.PeerHello, log *slog.Logger) (*Carrier, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	return &Carrier{cfg: cfg, self: self, log: log, start: time.Now(), peers: map[metadata.NodeID]*links{}}, nil
}

// Handshake secures a new connection to a node on host. It closes conn if it fails.
type Handshake func(ctx context.Context, conn net.Conn, host string) (net.Conn, error)

// Secure makes every connection begin with a handshake. It must be called before Open.
func (c *Carrier) Secure(h Handshake) { c.handshake = h }

// Open sets the function that receives responses and link events. It must be called before SetPeers and
// Call. post must not block.
func (c *Carrier) Open(post func(...broker.Event)) {
	assert.That(c.post == nil, "peer: opened twice")
	c.post = post
}

// SetPeers implements broker.Peers.
func (c *Carrier) SetPeers(peers []wire.Peer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over {
		return
	}
	for id, known := range c.peers {
		if !slices.Contains(peers, known.peer) { // removed, or its address has changed
			known.hangUp()
			delete(c.peers, id)
		}
	}
	for _, p := range peers {
		assert.That(p.ID != c.self.Node, "peer: node listed as its own peer")
		if c.peers[p.ID] == nil {
			c.peers[p.ID] = c.connect(p)
		}
	}
}

// connect starts a goroutine for each link to a node.
func (c *Carrier) connect(p wire.Peer) *links {
	ctx, hangUp := context.WithCancel(context.Background())
	known := &links{peer: p, hangUp: hangUp}
	for i := range known.links {
		l := newLink(c, p, wire.Link(i))
		known.links[i] = l
		c.workers.Go(func() { l.run(ctx) })
	}
	return known
}

// Call implements broker.Peers.
func (c *Carrier) Call(to metadata.NodeID, id broker.CallID, req kmsg.Request) {
	if l := c.find(to, wire.LinkOf(req)); l != nil {
		l.call(id, req)
	} else if !wire.OneWay(req) {
		c.post(broker.PeerReply{From: to, Call: id, Err: wire.ErrNotSent})
	}
}

func (c *Carrier) find(to metadata.NodeID, kind wire.Link) *link {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known := c.peers[to]; known != nil {
		return known.links[kind]
	}
	return nil
}

// Connected reports whether the permanent links to a node are up. Those that connect on demand do not count.
func (c *Carrier) Connected(to metadata.NodeID) bool {
	for i := range wire.Links {
		l := c.find(to, wire.Link(i))
		if l == nil || !l.connected() {
			return false
		}
	}
	return true
}

// Close closes all connections and waits for the goroutines. Later calls fail.
func (c *Carrier) Close() {
	c.mu.Lock()
	c.over = true
	for id, known := range c.peers {
		known.hangUp()
		delete(c.peers, id)
	}
	c.mu.Unlock()
	c.workers.Wait()
}

func (c *Carrier) now() clock.Instant { return clock.Instant(time.Since(c.start)) }
