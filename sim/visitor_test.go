package sim_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func TestARunWithAVisitorRepeatsFromItsDecisions(t *testing.T) {
	kinds := []swarm.Fault{swarm.Kill, swarm.Power, swarm.Pause, swarm.Isolate, swarm.DiskFull, swarm.BitRot}
	for seed := range uint64(4) {
		cfg := drawn(t, seed, swarm.Options{Size: swarm.Small, Nodes: 3, Duration: 3 * time.Second, Workloads: "appendlog,offsets", Set: "min_isr=2"})
		cfg.Search = swarm.Search{} // no faults but the visitor's
		for _, kind := range kinds {
			cfg.Faults[kind] = 1 << 40 // it is possible, and does not strike on its own
		}
		done, later := 0, clock.Instant(0)
		visited, err := sim.Run(plan.Of(seed, cfg), sim.Options{Visit: func(next clock.Instant) (asked []plan.Fault) {
			if next > later && done < len(kinds) {
				asked = []plan.Fault{{Kind: kinds[done], On: int64(1 + done%3), For: time.Second}}
				done, later = done+1, next.Add(400*time.Millisecond)
			}
			return asked
		}})
		if err != nil {
			t.Fatal(err)
		}
		if visited.Verdict != sim.OK || len(visited.Plan.Faults) != len(kinds) {
			t.Errorf("%d faults: %s", len(visited.Plan.Faults), visited.Explain())
		}
		text := visited.Plan.String()
		p, err := plan.Read(strings.NewReader(text))
		if err != nil {
			t.Fatal(err)
		}
		again, err := sim.Run(p, sim.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if again.Hash != visited.Hash {
			t.Errorf("seed %d: hash %016x, then %016x, with\n%s", seed, visited.Hash, again.Hash, text[:300])
		}
	}
}
