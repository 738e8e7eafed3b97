package standalone

// Releases before 0.7.0 ignored ProposedClusterID, and derived the id from the voters. So a new node cannot tell the id
// of its cluster from its configuration, and stores none until a voter has one, or all voters turn out to be new.

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/broker/server/tcp"
	"github.com/pawlbroker/pawl/broker/wire"
)

const voterProbeInterval = 250 * time.Millisecond

// errNoClusterID is the result of probing a node that is in chooseClusterID.
var errNoClusterID = errors.New("the node has no cluster id yet")

func (c *Config) hasTwoPossibleIDs() bool {
	return c.ProposedClusterID != "" && c.Cluster.defaultClusterID() != "" && c.lacksClusterID()
}

// chooseClusterID runs askVoters. Meanwhile the peer listener tells other new nodes that this one has no id either.
func (c *Config) chooseClusterID(ctx context.Context, log *slog.Logger) error {
	securityCfg, err := c.loadSecurity(&scramStore{node: newObservedNode(c.Node.ID)}, nil, log)
	if err != nil {
		return err
	}
	server, err := tcp.New(c.TCP, log)
	if err != nil {
		return err
	}
	defer server.Close()
	cluster := c.Cluster // listen changes it
	acceptor, err := cluster.listen(c.Node.ID, c.Machine)
	if err != nil {
		return err
	}
	defer acceptor.Close()
	listener := tcp.Listener{Acceptor: acceptor, Security: securityCfg.Peer.Listener, Self: &wire.PeerHello{Node: c.Node.ID}}
	go server.ServeListener(listener, func(...broker.Event) {})
	return c.askVoters(ctx, securityCfg.Peer, log)
}

// askVoters sets ClusterID to the proposed id, unless the cluster has the derived one.
func (c *Config) askVoters(ctx context.Context, peer *security.Peer, log *slog.Logger) error {
	isSelf := func(p wire.Peer) bool { return p.ID == c.Node.ID }
	others := Cluster{Controllers: slices.DeleteFunc(slices.Clone(c.Cluster.Controllers), isSelf)}
	derived := c.Cluster.defaultClusterID()
	for warnAt := time.Now().Add(probeTimeout); ctx.Err() == nil; time.Sleep(voterProbeInterval) {
		hellos, errs := probeAll(ctx, others.controllerAddrs(), peer)
		errs = slices.DeleteFunc(errs, func(err error) bool { return errors.Is(err, errNoClusterID) })
		switch {
		case slices.ContainsFunc(hellos, func(h *wire.PeerHello) bool { return h.ClusterID == derived }):
			log.Warn("ignoring CLUSTER_ID, because the running voters have another id", slog.String("cluster", derived))
			return nil
		case len(hellos) > 0 || len(errs) == 0:
			c.ClusterID = c.ProposedClusterID
			return nil
		case time.Now().After(warnAt):
			warnAt = time.Now().Add(probeWarnInterval)
			log.Warn("waiting for the voters to confirm CLUSTER_ID", slog.Any("err", errors.Join(errs...)))
		}
	}
	return ctx.Err()
}
