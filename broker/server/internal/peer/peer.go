// Package peer implements broker.Peers over TCP. Inbound connections are in
// package tcp.
//
// A peer is another node of the cluster. A node has several connections to each peer, one for each class of
// traffic (wire.Link), such as control messages or replica fetches. Such a connection is called a link, and its
// state machine is a transport.Link. A link has a goroutine that dials, reads and decodes, and while connected one
// that encodes and writes. A call is a request that the node sends over a link.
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
	"github.com/pawlbroker/pawl/internal/assert"
)

// Client holds a node's outbound connections to the other nodes and sends requests over them.
type Client struct {
	cfg       Config
	self      wire.PeerHello
	log       *slog.Logger
	post      func(...broker.Event)
	deliver   func(...broker.Event)
	start     time.Time // instant zero
	duplicate duplicateNode
	handshake Handshake // or nil
	dial      func(ctx context.Context, network, addr string) (net.Conn, error)
	lookup    func(ctx context.Context, host string) ([]string, error) // nil if dial takes names

	mu     sync.Mutex
	peers  map[metadata.NodeID]*peerLinks
	closed bool // Close was called

	workers sync.WaitGroup
}

// peerLinks holds the links to one node.
type peerLinks struct {
	peer   wire.Peer
	links  [wire.LinkCount]*link
	cancel context.CancelFunc
}

// New returns a Client without peers. self identifies this node in handshakes.
func New(cfg Config, self wire.PeerHello, log *slog.Logger) (*Client, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	dialer := &net.Dialer{Timeout: cfg.DialTimeout, KeepAliveConfig: keepAlive, ControlContext: setUserTimeout}
	return &Client{
		cfg: cfg, self: self, log: log, start: time.Now(), peers: map[metadata.NodeID]*peerLinks{},
		dial: dialer.DialContext, lookup: net.DefaultResolver.LookupHost,
	}, nil
}

// Handshake secures a new connection to a node on host. It closes conn if it fails.
type Handshake func(ctx context.Context, conn net.Conn, host string) (net.Conn, error)

// Secure makes every connection begin with a handshake. It must be called before Open.
func (c *Client) Secure(h Handshake) { c.handshake = h }

// SetDialer replaces TCP, name lookups and Config.DialTimeout. It must be called before Open.
func (c *Client) SetDialer(dial func(ctx context.Context, network, addr string) (net.Conn, error)) {
	c.dial, c.lookup = dial, nil
}

// Open sets the function that receives responses and link events. It must be called before SetPeers and
// Call. post must not block.
func (c *Client) Open(post func(...broker.Event)) {
	assert.That(c.post == nil, "peer: opened twice")
	c.post, c.deliver = post, post
}

// DeliverWith sets the function that receives responses in place of Open's, and may run the node's event loop.
// It must be called after Open and before SetPeers.
func (c *Client) DeliverWith(deliver func(...broker.Event)) { c.deliver = deliver }

// SetPeers implements broker.Peers.
func (c *Client) SetPeers(peers []wire.Peer) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return
	}
	for id, existing := range c.peers {
		if !slices.Contains(peers, existing.peer) { // removed, or its address has changed
			existing.cancel()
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
func (c *Client) connect(p wire.Peer) *peerLinks {
	ctx, cancel := context.WithCancel(context.Background())
	created := &peerLinks{peer: p, cancel: cancel}
	dialer := &peerDialer{client: c, peer: p, ctx: ctx}
	for i := range created.links {
		l := newLink(c, p, wire.Link(i), dialer)
		created.links[i] = l
		c.workers.Go(func() { l.run(ctx) })
	}
	return created
}

// Call implements broker.Peers.
func (c *Client) Call(to metadata.NodeID, id broker.CallID, req kmsg.Request) {
	if l := c.findLink(to, wire.LinkOf(req)); l != nil {
		l.call(id, req)
	} else if !wire.OneWay(req) {
		c.post(broker.PeerReply{From: to, Call: id, Err: wire.ErrNotSent})
	}
}

// PeerConnected takes the hello of an inbound connection, and reconnects the links to that node if it has restarted.
func (c *Client) PeerConnected(hello *wire.PeerHello) {
	for kind := range wire.Link(wire.LinkCount) {
		if l := c.findLink(hello.Node, kind); l != nil {
			l.peerConnected(hello)
		}
	}
}

func (c *Client) findLink(to metadata.NodeID, kind wire.Link) *link {
	c.mu.Lock()
	defer c.mu.Unlock()
	if existing := c.peers[to]; existing != nil {
		return existing.links[kind]
	}
	return nil
}

// Connected reports whether the permanent links to a node are up. Those that connect on demand do not count.
func (c *Client) Connected(to metadata.NodeID) bool {
	for i := range wire.EagerLinkCount {
		l := c.findLink(to, wire.Link(i))
		if l == nil || !l.connected() {
			return false
		}
	}
	return true
}

// Close closes all connections and waits for the goroutines. Later calls fail.
func (c *Client) Close() {
	c.mu.Lock()
	c.closed = true
	for id, existing := range c.peers {
		existing.cancel()
		delete(c.peers, id)
	}
	c.mu.Unlock()
	c.workers.Wait()
}

func (c *Client) now() clock.Instant { return clock.Instant(time.Since(c.start)) }
