package cluster

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/scenariofile"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func bootZones(t *testing.T, rttMillis int) *Cluster {
	t.Helper()
	s, err := scenariofile.Parse(fmt.Appendf(nil, "{zones: {a: [1], b: [2]}, voters: [1], latency: [rtt: %dms], topics: {t: {partitions: 1}}}", rttMillis))
	if err != nil {
		t.Fatal(err)
	}
	cfg := swarm.Plain()
	cfg.Nodes = 2
	c := New(1, cfg)
	c.UseScenario(s)
	c.Boot()
	if c.AwaitConvergence(); c.Failed() || !c.RunUntil(HealLimit, c.Quiescent) {
		t.Fatal("the cluster does not settle:", c.Check.First(), c.LivenessFailure)
	}
	return c
}

func TestQuiescenceIgnoresOnlyControlCallsBetweenDistantZones(t *testing.T) {
	for _, test := range []struct {
		rttMillis int
		call      kmsg.Request
		quiescent bool
	}{
		{3, &kmsg.BrokerHeartbeatRequest{}, true},
		{2, &kmsg.BrokerHeartbeatRequest{}, false},
		{3, &kmsg.WriteTxnMarkersRequest{}, false},
	} {
		c := bootZones(t, test.rttMillis)
		c.Machine(2).peers.Call(1, 1<<30, test.call)
		if c.Quiescent() != test.quiescent {
			t.Errorf("%d ms, a call on the %s link: quiescent is %t", test.rttMillis, wire.LinkOf(test.call), !test.quiescent)
		}
	}
}

type unleasedNode struct {
	Node
	connected bool
}

func (unleasedNode) Leased() bool      { return false }
func (n unleasedNode) Connected() bool { return n.connected }

func TestAConnectionReplacesALeaseOnlyAtHighLatency(t *testing.T) {
	for _, test := range []struct {
		rttMillis int
		connected bool
		want      string
	}{
		{51, true, ""},
		{51, false, "n2 has no lease"},
		{50, true, "n2 has no lease"},
	} {
		c := bootZones(t, test.rttMillis)
		c.Machine(2).Node = unleasedNode{c.Machine(2).Node, test.connected}
		if got := c.quorumDifference(); got != test.want {
			t.Errorf("%+v: got %q", test, got)
		}
	}
}
