package sim_test

import (
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func TestARunGoesOnWithoutOneNodeAndRepeatsFromItsDecisions(t *testing.T) {
	cfg := swarm.Base()
	cfg.Nodes, cfg.Voters, cfg.Replication, cfg.MinISR, cfg.SessionMillis = 3, 3, 3, 2, 600
	cfg.DurationMillis, cfg.Faults[swarm.Absence], cfg.Faults[swarm.Kill] = 10_000, 800, 300
	r := run(t, 1, cfg)
	if away := r.Faults[sim.FaultCounter(swarm.Absence)]; r.Verdict != sim.OK || away < 2 {
		t.Fatalf("%d times away: %s", away, r.Explain())
	}
	again, err := sim.Run(r.Plan, sim.Options{})
	if err != nil || again.Hash != r.Hash {
		t.Errorf("hash %016x, then %016x (%v)", r.Hash, again.Hash, err)
	}
}
