package observer

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/scenariofile"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func TestOnlyLargeOrDistantScenariosOmitCheckers(t *testing.T) {
	for _, test := range []struct {
		partitions, rttMillis int
		decisions, delays     bool
	}{
		{32, 2, true, true},
		{32, 3, true, false},
		{33, 2, false, false},
	} {
		s, err := scenariofile.Parse(fmt.Appendf(nil,
			"{zones: {a: [1], b: [2]}, voters: [1], latency: [rtt: %dms], topics: {t: {partitions: %d}}}", test.rttMillis, test.partitions))
		if err != nil {
			t.Fatal(err)
		}
		cfg := swarm.Plain()
		cfg.Nodes = 2
		c := cluster.New(1, cfg)
		c.UseScenario(s)
		Attach(c)
		checksDecisions := func(o cluster.Observer) bool { return strings.Contains(fmt.Sprintf("%T", o), "decision.") }
		if slices.ContainsFunc(c.Observers, checksDecisions) != test.decisions {
			t.Errorf("%+v: decisions are checked: %t", test, !test.decisions)
		}
		c.Boot()
		c.AwaitConvergence()
		// Only the checkers see this request, so it gets no response.
		var req broker.Request
		req.Body = &kmsg.MetadataRequest{}
		for _, tap := range c.Taps {
			tap.Stepping(c.Machine(1), req)
		}
		c.RunFor(cluster.SettleTime)
		if v := c.Check.First(); c.Failed() != test.delays || v != nil && v.Check != "requests are not delayed" {
			t.Errorf("%+v: got %v %s", test, v, c.LivenessFailure)
		}
	}
}
