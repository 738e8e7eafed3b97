package maelstrom

import (
	"crypto/rand"
	"encoding/hex"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
	"github.com/pawlbroker/pawl/maelstrom/internal/mesh"
)

// This file connects the nodes of a cluster under Maelstrom, where there are no sockets. Package mesh builds
// ordered connections from Maelstrom's messages, and peerNetwork owns all of a node's connections. There are
// three kinds, each in its own file:
//
//   - A peerLink (peers.go) carries this broker's requests to another broker, such as replica fetches.
//   - A remoteClient (remote_client.go) carries the Kafka requests that this node makes to another node on
//     behalf of Maelstrom's clients. routing.go chooses among them.
//   - A serverConn (server.go) is the receiving end of either kind.
//
// Client requests to this node's own broker need no connection, and go through the localClient.

// kindClient is the mesh.Conn.Kind of a remoteClient's connection. A broker has one peerLink to a peer for each
// class of traffic, such as control or fetch. These use the class (a wire.Link) as their kind, so kindClient
// is the first number above the classes.
const kindClient = int(wire.LinkCount)

const (
	// networkTick is the interval at which timeouts are checked.
	networkTick = 20 * time.Millisecond
	// dialDelay is how long a new node waits before it opens connections. Maelstrom starts
	// all nodes at once, and ignores all further output of a node that writes to one that
	// has not started.
	dialDelay = 300 * time.Millisecond
)

// peerNetwork holds a node's connections to other nodes. It takes the place of broker/server/internal/peer and broker/server/tcp.
//
// mu guards all connection state. Nothing blocks while holding it: outgoing messages and events for the
// broker are only queued, and writeResponses releases it before it reads files.
type peerNetwork struct {
	self   wire.PeerHello // this node's identity in the inter-broker handshake
	others []member
	start  time.Time // the time of clock.Instant 0
	log    *slog.Logger
	post   func(...broker.Event) // delivers events to the broker; set by Open
	local  *localClient          // for requests to this node's broker
	send   func(to string, m peerMessage)

	hasController atomic.Bool // the local broker knows an active controller

	mu         sync.Mutex
	dialAt     time.Time // no connection is opened earlier
	mesh       *mesh.Mesh
	links      []*peerLink                       // outbound inter-broker links
	remotes    map[metadata.NodeID]*remoteBroker // outbound connections for forwarded client requests
	server     *transport.Server                 // admission control of the inbound connections
	conns      map[uint64]*serverConn            // inbound connections, by id
	lastConnID uint64
	writable   []*serverConn // have responses for writeResponses
	changed    sync.Cond     // signals a change of writable or closed
	closed     bool
	stop       chan struct{}
	workers    sync.WaitGroup
}

// localConn is the connection id of the localClient. Inbound connections get higher ids.
const localConn = 1

// newPeerNetwork returns a network that sends messages with send, which must not block. It
// is idle until Open.
func newPeerNetwork(c cluster, clusterID string, local *localClient, send func(to string, m peerMessage), log *slog.Logger) *peerNetwork {
	n := &peerNetwork{
		self:       wire.PeerHello{ClusterID: clusterID, Node: c.self.id, Version: "maelstrom"},
		others:     c.others(),
		start:      time.Now(),
		log:        log,
		local:      local,
		send:       send,
		remotes:    map[metadata.NodeID]*remoteBroker{},
		server:     newTransportServer(),
		conns:      map[uint64]*serverConn{},
		lastConnID: localConn,
		stop:       make(chan struct{}),
	}
	n.changed.L = &n.mu
	// The incarnation is a random id of this process, by which peers recognize a restart.
	rand.Read(n.self.Incarnation[:]) // never fails
	cfg := mesh.DefaultConfig()
	// Extend the mesh's timeouts by the allowance for network delay.
	cfg.OpenTime += c.latencyAllowance
	cfg.SilentTime = brokerTimeout + c.latencyAllowance // requests stop waiting for a broker when it is fenced
	cfg.GapTime += c.latencyAllowance
	n.mesh = mesh.New(cfg, hex.EncodeToString(n.self.Incarnation[:]), n.sendFrame, n.accept)
	for _, m := range n.others {
		n.remotes[m.id] = newRemoteBroker(n, c, m)
	}
	return n
}

// Open implements host.Peers. It starts the goroutines, which run until close.
func (n *peerNetwork) Open(post func(...broker.Event)) {
	n.post = post
	n.dialAt = time.Now().Add(dialDelay)
	n.workers.Go(n.writeResponses)
	n.workers.Go(func() {
		ticker := time.NewTicker(networkTick)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				n.tick(time.Now())
			case <-n.stop:
				return
			}
		}
	})
}

func (n *peerNetwork) now() clock.Instant { return clock.Instant(time.Since(n.start)) }

// tick closes the connections that have timed out. From dialAt on, it also lets the outbound links
// and clients dial.
func (n *peerNetwork) tick(now time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return
	}
	n.mesh.Tick(now)
	for _, s := range n.conns {
		if err := s.state.Expire(n.now()); err != nil {
			s.Closed(err)
		}
	}
	if now.Before(n.dialAt) {
		return
	}
	for _, l := range n.links {
		l.tick(now)
	}
	for _, remote := range n.remotes {
		remote.tick(now)
	}
}

// close stops the goroutines and fails the pending forwarded requests.
func (n *peerNetwork) close() {
	n.mu.Lock()
	n.closed = true
	for _, remote := range n.remotes {
		remote.disconnect()
	}
	n.changed.Broadcast()
	n.mu.Unlock()
	close(n.stop)
	n.workers.Wait()
}
