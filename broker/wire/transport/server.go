package transport

import (
	"cmp"
	"fmt"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
)

// Peers bypass admission control, so that clients cannot stall replication or
// the quorum. These limits exceed what a working cluster needs.
const (
	maxPeerConns    = 1024
	maxPeerInFlight = 16 << 10
)

// Endpoint describes an accepted connection.
type Endpoint struct {
	// Self is this node's identity on the peer listener, and nil for clients.
	Self *wire.PeerHello
	// Host and Port are the local address.
	Host string
	Port int32
	// RemoteHost is the other side's address, without its port.
	RemoteHost string
	// Listener is the name of a client listener. Empty means PLAINTEXT.
	Listener string
	// Principal is the client's identity, if the host knows it. See also Conn.Secure.
	Principal wire.Principal
	// Unordered sends responses as they complete. Kafka clients cannot use it.
	Unordered bool
	// Alloc, if set, allocates client request frames. See Response.Reusable.
	Alloc func(size int) []byte
	// AdmitClient, if set, is called from Conn.Step when a connection to the peer listener
	// has turned out to be a client's. It applies the host's connection limits, and reports
	// whether the principal may use the connections that are reserved for administrators.
	AdmitClient func(wire.Principal) (privileged bool, err error)
	// PeerConnected, if set, is called from Conn.Step with each accepted hello of another
	// node. The host passes it to Link.PeerConnected.
	PeerConnected func(*wire.PeerHello)
}

// Server is the inbound connections of one node and the memory that they share.
type Server struct {
	cfg       Config
	admission admission
	// conns has the open connections, and closed ones with pending produces.
	conns                  map[uint64]*Conn
	clientCount, peerCount int               // open connections
	delegatedCount         int               // open connections of nodes that act for a user; in neither count above
	controllerClients      controllerClients // Kafka clients on the peer listener; included in peerCount
	knownPeers             knownPeers        // detects duplicate node ids
}

// NewServer returns a server without connections.
func NewServer(cfg Config) *Server {
	return &Server{
		cfg: cfg, admission: newAdmission(cfg.RequestMemory), conns: map[uint64]*Conn{},
		controllerClients: controllerClients{byUser: map[wire.Principal]int{}},
	}
}

// SetMaxConnections changes Config.MaxConnections. Open connections stay open.
func (s *Server) SetMaxConnections(n int) { s.cfg.MaxConnections = n }

// Accept adds a connection, or returns ErrLimit if there are too many. The caller must never have used id
// before.
func (s *Server) Accept(id uint64, e Endpoint) (*Conn, error) {
	assert.That(s.conns[id] == nil, "transport: connection id reused")
	c := &Conn{server: s, id: id, endpoint: e, peer: wire.NoPeer}
	if e.Self == nil {
		if err := s.checkClientLimit(); err != nil {
			return nil, err
		}
		s.clientCount++
		c.phase = phaseClient
		c.alloc = e.Alloc
		c.context = wire.RequestContext{Listener: cmp.Or(e.Listener, "PLAINTEXT"), ClientHost: e.RemoteHost, Principal: e.Principal}
	} else {
		if s.peerCount >= maxPeerConns {
			return nil, fmt.Errorf("%w: %d peer connections", ErrLimit, maxPeerConns)
		}
		s.peerCount++
		c.phase = phaseHello
		c.context = wire.RequestContext{Listener: "CONTROLLER", ClientHost: e.RemoteHost}
	}
	s.conns[id] = c
	return c, nil
}

// Clients returns the number of connections that count against Config.MaxConnections.
func (s *Server) Clients() int { return s.clientCount + s.delegatedCount }

// checkClientLimit returns ErrLimit if there is no room for another client connection.
func (s *Server) checkClientLimit() error {
	if s.Clients() >= s.cfg.MaxConnections {
		return fmt.Errorf("%w: max.connections is %d", ErrLimit, s.cfg.MaxConnections)
	}
	return nil
}

// Reply takes the node's response to a request, even if its connection is
// closed. It reports whether the connection has thereby become Writable.
func (s *Server) Reply(caller wire.Caller, resp wire.Response) bool {
	c := s.conns[caller.Conn]
	switch {
	case c == nil:
		return false
	// The response is dropped. If the request is a Produce, it has held its memory until now.
	case c.closed:
		s.admission.release(c.pending.removeUnordered(caller.Seq).reserved)
		s.removeIfDrained(c)
		return false
	}
	wasWritable := c.Writable()
	if wire.IsPartial(resp.Body) {
		c.pending.update(caller.Seq, func(r *pendingRequest) { r.partial = append(r.partial, resp.Body) })
		return !wasWritable && c.Writable()
	}
	c.pending.complete(caller.Seq, resp)
	// If the response must wait behind an earlier request and nothing reads its request's frame any more,
	// give up that frame's reservation now, so that new requests can be read.
	if !resp.InUse && !c.endpoint.Unordered && c.pending.isBlocked(caller.Seq) {
		s.admission.releaseFrame(c.pending.ordered.Tag(caller.Seq))
	}
	return !wasWritable && c.Writable()
}

// removeIfDrained removes a closed connection once it has no pending request.
func (s *Server) removeIfDrained(c *Conn) {
	if c.pending.len() == 0 {
		delete(s.conns, c.id)
	}
}

// Resumed removes and returns the id of a connection whose reader no longer has to wait (see NeedResume).
// The host calls it until ok is false after Reply, Release, Step, Next, Expire, Sent and Close.
func (s *Server) Resumed() (id uint64, ok bool) {
	a := &s.admission
	if len(a.resumed) == 0 {
		return 0, false
	}
	id = a.resumed[0].id
	a.resumed[0] = nil
	a.resumed = a.resumed[1:]
	return id, true
}

// Usage is what a Server holds.
type Usage struct {
	// Clients counts open client connections, and Draining closed ones whose
	// produce requests the node has yet to complete.
	Clients, Draining int
	// MemoryBytes is the part of Config.RequestMemory in use.
	MemoryBytes int64
}

// Usage returns what the server holds now.
func (s *Server) Usage() Usage {
	u := Usage{Clients: s.clientCount, Draining: len(s.conns) - s.clientCount - s.peerCount - s.delegatedCount}
	for i := range s.admission.pools {
		u.MemoryBytes += s.admission.pools[i].used
	}
	return u
}
