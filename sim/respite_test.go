package sim_test

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func TestARunWithRespitesGoesOnAndRepeatsFromItsDecisions(t *testing.T) {
	for _, nodes := range []int64{1, 3} {
		cfg := swarm.Base()
		cfg.Nodes, cfg.Voters, cfg.Replication, cfg.MinISR = nodes, nodes, nodes, min(nodes, 2)
		cfg.DurationMillis, cfg.Faults[swarm.HealPeriod] = 4000*nodes, 400
		cfg.Faults[swarm.Kill], cfg.Faults[swarm.DiskFull], cfg.Faults[swarm.Flap] = 50, 200, 300
		r := run(t, 1, cfg)
		if r.Verdict != sim.OK || r.Faults["respite"] < 3 {
			t.Fatalf("%d respites: %s", r.Faults["respite"], r.Explain())
		}
		kinds, rest := map[swarm.Fault]int{}, time.Duration(0)
		for _, f := range r.Plan.Faults {
			kinds[f.Kind]++
			if f.At < rest {
				t.Errorf("%s in a respite", f)
			}
			if f.Kind == swarm.HealPeriod {
				rest = f.At + f.For
			}
		}
		if kinds[swarm.Kill] < 15 {
			t.Errorf("only %d kills: %v", kinds[swarm.Kill], r.Plan.Faults)
		}
		again, err := sim.Run(r.Plan, sim.Options{})
		if err != nil || again.Hash != r.Hash {
			t.Errorf("%d nodes: hash %016x, then %016x (%v)", nodes, r.Hash, again.Hash, err)
		}
	}
}
