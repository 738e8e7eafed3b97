package standalone

import (
	"context"
	"fmt"
	"net"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
)

// The address of the node itself for its internal clients. It is never resolved.
const (
	localHost = "local.invalid"
	localPort = 9092
)

// ClientOptions configures a franz-go client that is part of this node and has all
// permissions, as wire.NodePrincipal. It reaches this node in memory and the others through
// their peer listeners, so it needs no client credentials. Its metadata has the peer addresses.
func (b *Broker) ClientOptions() []kgo.Opt {
	return b.clientOptions(wire.PeerHello{Node: transport.InternalClient})
}

// ClientOptionsFor is like ClientOptions, for a client that acts as a user whom this node has
// authenticated, such as "User:alice", at the IP address clientHost. Every broker applies that user's ACLs
// and quotas, and names the user in its audit log. Brokers of a release that cannot do so reject the client.
func (b *Broker) ClientOptionsFor(principal, clientHost string) []kgo.Opt {
	return b.clientOptions(wire.PeerHello{Node: transport.DelegatedClient, Principal: wire.Principal(principal), ClientHost: clientHost})
}

func (b *Broker) clientOptions(hello wire.PeerHello) []kgo.Opt {
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return b.dialInternal(ctx, addr, hello) }
	// A node that closes a new connection is stopping. By default franz-go takes that for missing SASL, and gives up.
	return []kgo.Opt{kgo.SeedBrokers(joinAddress(localHost, localPort)), kgo.Dialer(dial), kgo.AlwaysRetryEOF()}
}

// dialInternal connects an internal client to the node at addr. It sends hello, the first message on a peer listener,
// whose special node id makes that node treat the connection as a Kafka client's.
func (b *Broker) dialInternal(ctx context.Context, addr string, hello wire.PeerHello) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	isLocal := b.peers.listener == nil || addr == b.peers.self.Address || addr == joinAddress(localHost, localPort)
	var conn net.Conn
	var err error
	switch {
	case isLocal:
		self := wire.PeerHello{ClusterID: b.metadataDir.ClusterID, Node: b.node.self}
		conn, err = b.server.ConnectLocal(self, localHost, localPort, b.deliver)
	case b.isPeerAddress(addr):
		conn, err = b.machine.dialPeer(ctx, addr, b.security.Peer)
	case hello.Node == transport.DelegatedClient: // an ordinary connection would not be the user's
		return nil, fmt.Errorf("%w: cannot act for an HTTP caller at %s, which is not a peer listener", transport.ErrHandshake, addr)
	default:
		// A client address gets an ordinary connection, without a hello.
		return b.machine.dial(ctx, addr)
	}
	if err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	hello.ClusterID = b.metadataDir.ClusterID
	reply, err := sendHello(conn, &hello)
	stillOpen := stop()
	switch {
	case !stillOpen: // ctx has ended and closed the connection
		err = ctx.Err()
	case err == nil && reply.Refused != "":
		err = fmt.Errorf("%w: node %d (%s): %s", transport.ErrHandshake, reply.Node, reply.Version, reply.Refused)
	case err == nil:
		return conn, nil
	}
	conn.Close()
	return nil, err
}

func (b *Broker) isPeerAddress(addr string) bool {
	_, image, _ := b.node.snapshot()
	for other := range image.Brokers() {
		if addr == joinAddress(other.PeerHost, other.PeerPort) {
			return true
		}
	}
	return false
}

// dialPeer returns an authenticated connection to a peer listener, before its hello.
func (m *Machine) dialPeer(ctx context.Context, addr string, peer *security.Peer) (net.Conn, error) {
	conn, err := m.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	host, _, _ := net.SplitHostPort(addr) // the dial has checked it
	return peer.Connect(ctx, conn, host)
}
