package workload

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/client/principal"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// nodeWithImage replaces a node's metadata.
type nodeWithImage struct {
	cluster.Node
	image metadata.Image
}

func (n nodeWithImage) Image() metadata.Image { return n.image }

func TestFetchSessionKeepsItsPrincipalWhenACLsAppear(t *testing.T) {
	cfg := swarm.Plain()
	cfg.Nodes, cfg.Voters, cfg.Replication = 1, 1, 1
	s := &Set{Cluster: cluster.New(1, cfg)}
	s.Boot()
	if !s.RunUntil(cluster.HealLimit, func() bool { return s.AllServing() && s.Check.Newest().FeatureLevel() == metadata.NewestLevel }) {
		t.Fatal("the node did not start")
	}
	m, acl := s.Machine(1), principal.ACLs()[0]
	principalOf := func(clientID string, sessionEpoch int32) wire.Principal {
		req := &wire.Request{Body: &kmsg.FetchRequest{Version: 12, ReplicaID: -1, SessionEpoch: sessionEpoch}}
		req.ClientID = clientID
		s.identify(m, req, acl)
		return req.Principal
	}
	anonymous := principalOf("early", 0)
	image, _, err := metadata.Apply(m.Node.Image(), m.Node.Image().Offset()+1, []metadata.Record{&metadata.ACLChange{ACL: acl}})
	if err != nil {
		t.Fatal(err)
	}
	m.Node = nodeWithImage{m.Node, image}
	if got := principalOf("early", 1); got != anonymous {
		t.Errorf("the session's principal changed to %v", got)
	}
	if principalOf("early", -1) == anonymous || principalOf("late", 0) == anonymous {
		t.Error("a fetch outside that session got no principal")
	}
}
