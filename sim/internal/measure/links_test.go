package measure

import (
	"fmt"
	"testing"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/fault"
	"github.com/pawlbroker/pawl/sim/internal/workload"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

// Each load ends before pawl has reacted to the faults, so the partition is stopped whether or not it has a reason.
func TestBrokenLinksExcuseOnlyTheStopsThatTheyForce(t *testing.T) {
	cut := func(nodes, peers string) string {
		return fmt.Sprintf("{at: 1s, action: cut, nodes: [%s], peers: [%s]},", nodes, peers)
	}
	between := func(nodes string) string { return cut(nodes, nodes) }
	kill := func(node int) string { return fmt.Sprintf("{at: 1s, action: kill, nodes: [%d]},", node) }
	for _, test := range []struct {
		name, events, replicas string
		minISR                 int
		want                   StallReason
	}{
		{"two voters", between("2, 3"), "2, 3, 1", 2, endedEarly},
		{"two voters with the only replicas", between("2, 3"), "2, 3", 1, endedEarly},
		{"two voters with needed replicas", between("2, 3"), "2, 3, 1", 3, splitReplicas},
		{"two voters beside a dead replica", between("2, 3") + kill(4), "2, 4", 2, fewReplicas},
		{"two voters beside a dead voter", between("2, 3") + kill(1), "2, 3, 4", 1, noMajority},
		{"the leader and each follower", between("4, 2") + between("4, 3"), "4, 2, 3", 2, endedEarly},
		{"all voters", between("1, 2, 3"), "2, 3, 4", 1, noMajority},
		{"a voter and a broker beside a dead voter", cut("2", "4") + kill(3), "4, 2, 1", 2, endedEarly},
		{"a replica and all voters", between("1, 4") + between("2, 4") + between("3, 4"), "4, 1", 2, splitReplicas},
	} {
		t.Run(test.name, func(t *testing.T) {
			s, err := scenariofile.Parse(fmt.Appendf(nil, `{zones: {a: [1, 2, 3, 4]}, voters: [1, 2, 3], load: {duration: 4500ms, rate: 2},
topics: {t: {replicas: [[%s]], min.insync.replicas: %d}}, events: [%s]}`, test.replicas, test.minISR, test.events))
			if err != nil {
				t.Fatal(err)
			}
			p := plan.Of(1, baseline(t, "num.partitions=1 pawl.session.min.timeout.ms=9000"))
			p.Decided, p.Config.Nodes, p.Config.Voters, p.Config.DurationMillis = true, 4, 3, s.Load.Duration.Milliseconds()
			c := cluster.New(p.Seed, p.Config)
			c.UseScenario(s)
			load := workload.New(c)
			m := Run(&p, load, fault.NewInjector(c, load), nil)
			if m == nil {
				t.Fatal(c.Check.First(), c.LivenessFailure)
			}
			if stalls := m.Scenario.Stalls; len(stalls) != 1 || stalls[0].Reason != test.want {
				t.Errorf("got %+v, want one stall because %s", stalls, test.want)
			}
		})
	}
}
