package standalone

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
)

// This file lets a new node find its cluster. The node probes the peer listeners of the controllers that it is
// configured with. Each responds with a hello, the handshake message that has its node id, address and cluster id.

const (
	probeTimeout      = 3 * time.Second
	minProbeBackoff   = 50 * time.Millisecond
	maxProbeBackoff   = 2 * time.Second
	probeWarnInterval = 30 * time.Second
)

// needsDiscovery reports whether only the bootstrap servers can tell the cluster id.
func (c *Config) needsDiscovery() bool {
	return len(c.Cluster.BootstrapServers) > 0 && c.lacksClusterID()
}

// lacksClusterID reports whether the cluster id is neither configured nor stored in a data directory.
func (c *Config) lacksClusterID() bool {
	return c.ClusterID == "" && !slices.ContainsFunc(c.dirPaths(), host.Formatted)
}

// WaitsForControllers reports whether Discover needs a response from a controller. That is so for a node
// without a cluster id that has bootstrap servers, or whose only voter is another node. With several voters,
// the id is derived from their list instead, unless there is a ProposedClusterID.
func (c *Config) WaitsForControllers() bool {
	voters := c.Cluster.Controllers
	joinsSingleVoter := len(voters) == 1 && voters[0].ID != c.Node.ID
	return c.needsDiscovery() || c.hasTwoPossibleIDs() || (joinsSingleVoter && c.lacksClusterID())
}

// Discover learns the ClusterID of a new node that WaitsForControllers, and waits until they respond or ctx ends.
// Any other new node gets ProposedClusterID.
func (c *Config) Discover(ctx context.Context, log *slog.Logger) error {
	if c.hasTwoPossibleIDs() && !c.needsDiscovery() {
		return c.chooseClusterID(ctx, log)
	}
	if !c.WaitsForControllers() {
		if c.lacksClusterID() {
			c.ClusterID = c.ProposedClusterID
		}
		return nil
	}
	securityCfg, err := c.loadSecurity(nil, nil, log) // outbound connections need no SCRAM store
	if err != nil {
		return err
	}
	for hellos := range probeRounds(ctx, c.Cluster.controllerAddrs(), securityCfg.Peer, log) {
		first := hellos[0]
		for _, server := range hellos {
			switch {
			case server.ClusterID != first.ClusterID:
				return fmt.Errorf("controller.quorum.bootstrap.servers names two clusters: %s is in %s and %s is in %s",
					first.Address, first.ClusterID, server.Address, server.ClusterID)
			case server.Node == c.Node.ID:
				return fmt.Errorf("the bootstrap server %s is node %d too: every node needs a unique --node-id", server.Address, server.Node)
			}
		}
		c.ClusterID = first.ClusterID
		return nil
	}
	return ctx.Err()
}

// introduceBootstrapServers probes the bootstrap servers until the node is ready, and tells the node their
// ids and addresses, so that it can ask to join their quorum. It does so by posting to the node an empty
// batch of quorum messages in the name of each server, because such a batch carries its sender's address.
func (b *Broker) introduceBootstrapServers(ctx context.Context, servers []string, log *slog.Logger) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	self := b.peers.self
	warned := false
	go func() {
		select {
		case <-b.Ready():
			// Let a round in progress finish, so that a server of another cluster is still reported.
			time.AfterFunc(probeTimeout, cancel)
		case <-ctx.Done():
		}
	}()
	for hellos := range probeRounds(ctx, servers, b.security.Peer, log) {
		for _, server := range hellos {
			switch {
			case server.ClusterID != self.ClusterID && !warned:
				warned = true
				log.Warn("bootstrap server belongs to another cluster; only a node with an empty data directory can join it",
					slog.String("address", server.Address), slog.String("cluster", server.ClusterID))
			case server.ClusterID == self.ClusterID && server.Node != self.Node:
				empty := &wire.QuorumMessages{From: server.Node, Address: server.Address}
				b.host.Post(broker.Request{Request: wire.Request{Peer: server.Node, Body: empty}})
			}
		}
	}
}

// probeRounds probes all servers repeatedly, with backoff, until ctx ends. It yields the
// responses of each round that had any.
func probeRounds(ctx context.Context, servers []string, peer *security.Peer, log *slog.Logger) iter.Seq[[]*wire.PeerHello] {
	return func(yield func([]*wire.PeerHello) bool) {
		var warnedAt time.Time
		for backoff := minProbeBackoff; ctx.Err() == nil; backoff = min(2*backoff, maxProbeBackoff) {
			hellos, errs := probeAll(ctx, servers, peer)
			if ctx.Err() != nil {
				return
			}
			if len(hellos) > 0 && !yield(hellos) {
				return
			}
			if len(hellos) == 0 && time.Since(warnedAt) > probeWarnInterval {
				warnedAt = time.Now()
				log.Warn("no bootstrap server responds; retrying (a new cluster needs controller.quorum.voters)",
					slog.Any("err", errors.Join(errs...)))
			}
			select {
			case <-ctx.Done():
			case <-time.After(backoff):
			}
		}
	}
}

// probeAll probes the servers in parallel. It returns the responses, and for each server its error or nil.
func probeAll(ctx context.Context, servers []string, peer *security.Peer) ([]*wire.PeerHello, []error) {
	hellos := make([]*wire.PeerHello, len(servers))
	errs := make([]error, len(servers))
	var probes sync.WaitGroup
	for i, addr := range servers {
		probes.Go(func() { hellos[i], errs[i] = probe(ctx, addr, peer) })
	}
	probes.Wait()
	return slices.DeleteFunc(hellos, func(h *wire.PeerHello) bool { return h == nil }), errs
}

// probe returns the identity of the node at a peer listener. Every release rejects a
// handshake without a cluster id, and identifies itself in the rejection.
func probe(ctx context.Context, addr string, peer *security.Peer) (*wire.PeerHello, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	// A nil Machine uses the operating system's sockets. Bootstrap servers are never on an in-memory network.
	var system *Machine
	conn, err := system.dialPeer(ctx, addr, peer)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	hello, err := sendHello(conn, &wire.PeerHello{Node: metadata.NoNode})
	if err != nil {
		return nil, fmt.Errorf("%s does not respond as a pawl peer listener: %w", addr, err)
	}
	return hello, nil
}

// sendHello sends req as the first frame on a connection to a peer listener, and returns the other node's
// hello. A rejection that identifies the node is not an error: the caller finds the reason in Refused. One
// that does not, as for an unauthorized principal, is transport.ErrHandshake.
func sendHello(conn io.ReadWriter, req *wire.PeerHello) (*wire.PeerHello, error) {
	prefix := make([]byte, wire.PrefixSize)
	if _, err := conn.Write(wire.AppendRequest(nil, 0, "pawl-discovery", req)); err != nil {
		return nil, err
	}
	if _, err := io.ReadFull(conn, prefix); err != nil {
		return nil, err
	}
	size, err := wire.ResponseSize(prefix, wire.MaxHelloFrame)
	if err != nil {
		return nil, err
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(conn, frame); err != nil {
		return nil, err
	}
	resp, err := wire.DecodeResponse(req, frame)
	if err != nil {
		return nil, err
	}
	hello := &resp.(*wire.PeerHelloResponse).PeerHello
	if hello.Node == wire.NoPeer && hello.Refused != "" {
		return nil, fmt.Errorf("%w: %q", transport.ErrHandshake, hello.Refused)
	}
	if hello.Node >= 0 && hello.ClusterID == "" {
		return nil, errNoClusterID
	}
	if hello.Node < 0 || strings.ContainsAny(hello.ClusterID, "\r\n") {
		return nil, fmt.Errorf("%w: invalid node or cluster id", wire.ErrMalformed)
	}
	return hello, nil
}
