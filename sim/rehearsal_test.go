package sim_test

import (
	"maps"
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/internal/checker/replication"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func TestRehearsalsDoNotChangeTheRun(t *testing.T) {
	for _, set := range []string{"journal_volume=0", "journal_volume=1"} {
		o := swarm.Options{Size: swarm.Small, Nodes: 3, Workloads: "cleanup", Faults: "power", ForceFaults: true, Set: "duration_ms=1000 " + set}
		p := plan.Of(1, drawn(t, 1, o))
		with := run(t, p.Seed, p.Config)
		p.Checks.Skip = []string{replication.CheckRehearsal}
		without, err := sim.Run(p, sim.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if with.Violation != nil {
			t.Fatalf("%s: %+v", set, with.Violation)
		}
		if with.Faults[cluster.PowerCutRehearsed] == 0 {
			t.Errorf("%s: no power cut was rehearsed", set)
		}
		if n := without.Faults[cluster.PowerCutRehearsed]; n > 0 {
			t.Errorf("%s: %d power cuts were rehearsed although the check is off", set, n)
		}
		if with.Hash != without.Hash {
			t.Errorf("%s: rehearsals have changed the trace hash", set)
		}
		if !maps.Equal(with.Reached, without.Reached) {
			t.Errorf("%s: rehearsals have changed the coverage points", set)
		}
		if !maps.Equal(with.Exemptions, without.Exemptions) {
			t.Errorf("%s: rehearsals have changed the exemptions", set)
		}
	}
}
