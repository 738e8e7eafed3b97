package sim_test

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// A process whose pause is cut short has its timers and its disk again at once, and not when the
// pause was to end.
func TestAPauseIsOverWhenFaultsEnd(t *testing.T) {
	cfg := swarm.Base()
	cfg.Nodes, cfg.Voters, cfg.Replication, cfg.DurationMillis, cfg.Scenario = 3, 3, 3, 1000, swarm.NoScenario
	for seed := range uint64(8) {
		p := plan.Of(seed, cfg)
		p.Decided, p.Faults = true, []plan.Fault{{Kind: swarm.LongPause, At: 500 * time.Millisecond, On: 1, For: 50 * time.Second}}
		if r, err := sim.Run(p, sim.Options{}); err != nil || r.Verdict != sim.OK || r.Simulated > 30*time.Second {
			t.Errorf("seed %d: %v, %s %v", seed, r.Simulated, r.Explain(), err)
		}
	}
}
