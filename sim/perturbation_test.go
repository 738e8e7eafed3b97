package sim_test

import (
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/internal/timeline"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// Seeds run until the points have produced the states that they are for. The plan must repeat each run, also with a timeline.
func TestPerturbationPointsReachRareStatesAndReplay(t *testing.T) {
	const common = "nodes=3 voters=3 replication=3 min_isr=2 idempotent=1 admins=2 think_us=100000 duration_ms=4000 scenario=none " +
		"session_ms=1000 lag_ms=1000 election_ms=500 "
	for state, points := range map[string]string{
		"request to a superseded controller":    "every_ms.stale-metadata=1000 every_ms.late-timers=1000 every_ms.idle-clients=1000",
		"replica: no response to an ISR change": "every_ms.late-requests=1000",
	} {
		cfg, err := swarm.Parse(common + points)
		if err != nil {
			t.Fatal(err)
		}
		const minSeeds, maxSeeds = 3, 100
		reached := false
		for seed := uint64(1); seed <= minSeeds || !reached && seed <= maxSeeds; seed++ {
			r := run(t, seed, cfg)
			if r.Verdict != sim.OK {
				t.Fatalf("seed %d with %s: %s", seed, points, r.Explain())
			}
			if again, err := sim.Run(r.Plan, sim.Options{Timeline: new(timeline.Timeline)}); err != nil || again.Hash != r.Hash {
				t.Fatalf("seed %d with %s: hash %016x, and %016x from the plan (%v)", seed, points, r.Hash, again.Hash, err)
			}
			reached = reached || r.Faults[state]+r.Reached[state] > 0
		}
		if !reached {
			t.Errorf("%d seeds with %s do not reach %q", maxSeeds, points, state)
		}
	}
}
