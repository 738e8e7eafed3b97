package monitor

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
)

func TestRackAdviceIsGivenOnlyIfItCanBeFollowed(t *testing.T) {
	// The first three nodes have the replicas.
	for racks, want := range map[string]health.Kind{
		"abcab": "", "aabbb": "", "aaaaa": "", "aabbc": health.RackMajority, "aaabc": health.SingleRack,
	} {
		c := newCluster(t, 1)
		for i, rack := range racks {
			node, epoch := metadata.NodeID(i+1), metadata.BrokerEpoch(i+10)
			c.apply(&metadata.RegisterBroker{Node: node, Epoch: epoch, Host: "h", Port: 1, Rack: string(rack)})
		}
		var got health.Kind
		for _, p := range c.nodes[2].Describe(c.input(c.nodes[2])).Advice {
			got = p.Kind
		}
		if got != want {
			t.Errorf("racks %s: advice %q, want %q", racks, got, want)
		}
	}
}
