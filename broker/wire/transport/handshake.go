package transport

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file is the peer handshake. The first frame on a connection between nodes is a hello
// (wire.PeerHello), which identifies the sender; the other node responds with its own.

// livePeerWindow is how long after its last request a process counts as live.
// It is much longer than the heartbeat interval.
const livePeerWindow = 3 * time.Second

// InternalClient is the node id in the hello of a Kafka client that runs inside a node. It turns a connection to the
// peer listener into a client connection of wire.NodePrincipal. Releases that predate this id reject it.
const InternalClient metadata.NodeID = -2

// DelegatedClient is the node id in the hello of a node that acts for a user, such as the caller of an HTTP route. It
// turns a connection to the peer listener into a client connection of the hello's Principal and ClientHost. Releases
// that predate this id reject it, so the connection never has more permissions than that user.
const DelegatedClient metadata.NodeID = -3

// acceptHello responds to a hello with this node's own. The connection then becomes a peer's or, for
// InternalClient and DelegatedClient, a client's. If the hello is rejected, c.closeErr is set and the
// connection closes after the response.
func (c *Conn) acceptHello(now clock.Instant) {
	// rejectNonPeer sends the rejection itself if the authenticated principal is not a node's.
	if c.rejectNonPeer() {
		return
	}
	hello, reply := c.request.Body.(*wire.PeerHello), *c.endpoint.Self
	reply.Refused = checkHello(c.endpoint.Self, hello)
	switch {
	case reply.Refused != "":
		c.closeErr = fmt.Errorf("%w: %s", ErrHandshake, reply.Refused)
		// A joining node sends a hello without an identity to learn this node's from the response. That is a
		// normal close, not a failed handshake. So is any hello to a new node that has yet to choose its cluster id.
		if hello.ClusterID == "" && hello.Node == wire.NoPeer || reply.ClusterID == "" {
			c.closeErr = ErrClosed
		}
	case hello.Node == InternalClient:
		c.phase = phaseClient
		c.context.Listener, c.context.Principal = wire.InternalListener, wire.NodePrincipal
	case hello.Node == DelegatedClient:
		c.closeErr = c.delegate(hello)
		if c.closeErr != nil {
			reply.Refused = c.closeErr.Error()
		}
	default:
		// Twin tells the peer the address of another process that uses its node id.
		reply.Duplicate = c.server.knownPeers.add(c, hello, now)
		c.phase = phasePeer
		c.peer = hello.Node
		c.endpoint.Unordered = hello.Unordered
		if c.endpoint.PeerConnected != nil {
			c.endpoint.PeerConnected(hello)
		}
	}
	c.respondToHello(reply)
}

// delegate gives the connection to the client that a hello names. It then counts against max.connections
// rather than maxPeerConns, so that HTTP callers cannot take the connections that nodes need.
func (c *Conn) delegate(hello *wire.PeerHello) error {
	s := c.server
	if err := s.checkClientLimit(); err != nil {
		return err
	}
	s.peerCount--
	s.delegatedCount++
	c.delegated = true
	c.phase = phaseClient
	c.context = wire.RequestContext{Listener: wire.HTTPListener, ClientHost: hello.ClientHost, Principal: hello.Principal}
	if string(hello.Principal) == wire.Anonymous.String() {
		c.context.Principal = wire.Anonymous
	}
	return nil
}

// respondToHello queues the response to a hello, as a request that completes without reaching the node.
func (c *Conn) respondToHello(reply wire.PeerHello) {
	const unordered = false
	seq := c.pending.add(pendingRequest{correlation: c.request.Correlation}, unordered)
	c.pending.complete(seq, wire.Response{Body: &wire.PeerHelloResponse{PeerHello: reply}, Close: c.closeErr != nil})
}

// checkHello returns the reason to reject a peer, if there is one.
func checkHello(self, hello *wire.PeerHello) string {
	switch {
	case hello.ClusterID != self.ClusterID:
		return fmt.Sprintf("inconsistent cluster id: node %d has %q, node %d has %q; start all nodes with the same --controllers or --cluster-id",
			hello.Node, hello.ClusterID, self.Node, self.ClusterID)
	case hello.Node == self.Node && hello.Incarnation == self.Incarnation:
		return fmt.Sprintf("node %d connected to itself: --controllers lists its address for another node", self.Node)
	case hello.Node == self.Node:
		return fmt.Sprintf("both sides are node %d: every node needs a unique --node-id", self.Node)
	case hello.Node == DelegatedClient && !strings.HasPrefix(string(hello.Principal), "User:"):
		return fmt.Sprintf("cannot act as %.100q, which is not a user", string(hello.Principal))
	case hello.Node < 0 && hello.Node != InternalClient && hello.Node != DelegatedClient:
		return fmt.Sprintf("invalid node id %d", hello.Node)
	}
	return ""
}

// checkHelloResponse verifies that a link has reached the intended peer.
func checkHelloResponse(self *wire.PeerHello, to wire.Peer, r *wire.PeerHelloResponse) error {
	switch {
	case r.Refused != "" && r.ClusterID == "" && r.Node == to.ID:
		return fmt.Errorf("node %d is still starting", r.Node)
	case r.Refused != "":
		return fmt.Errorf("%w: %s", ErrHandshake, r.Refused)
	case r.ClusterID != self.ClusterID:
		return fmt.Errorf("%w: inconsistent cluster id: %s has %q, not %q", ErrHandshake, to, r.ClusterID, self.ClusterID)
	case r.Node != to.ID:
		return fmt.Errorf("%w: %s:%d is node %d, not %d", ErrHandshake, to.Host, to.Port, r.Node, to.ID)
	}
	return nil
}

// knownPeers has the open peer connections in the order of their handshakes. It detects duplicate node
// ids: the same id with different incarnations, each of which identifies one process.
type knownPeers []knownPeer

type knownPeer struct {
	conn  *Conn
	hello *wire.PeerHello
}

// add records a peer connection. It returns the address of another live process with the same node id, if
// any. Both stay connected: the controller decides which one is registered.
func (k *knownPeers) add(c *Conn, hello *wire.PeerHello, now clock.Instant) (duplicate string) {
	*k = append(*k, knownPeer{c, hello})
	for _, p := range *k {
		isDuplicate := p.hello.Node == hello.Node && p.hello.Incarnation != hello.Incarnation
		if isDuplicate && now.Sub(p.conn.lastFrameAt) < livePeerWindow {
			return cmp.Or(p.hello.Address, p.conn.endpoint.RemoteHost)
		}
	}
	return ""
}

func (k *knownPeers) remove(c *Conn) {
	*k = slices.DeleteFunc(*k, func(p knownPeer) bool { return p.conn == c })
}
