package sim_test

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// exhaust ends a run whose power cut has left what another has, see sim.Options.Cut.
func TestWhatFollowsAPowerCutDependsOnWhatItLeft(t *testing.T) {
	cfg := swarm.Base()
	cfg.Nodes, cfg.Voters, cfg.Replication, cfg.DurationMillis, cfg.Scenario = 3, 3, 3, 60, swarm.NoScenario
	base, err := sim.Run(plan.Of(1, cfg), sim.Options{})
	if err != nil || base.Verdict != sim.OK {
		t.Fatal(base.Explain(), err)
	}
	type cut struct {
		event int64
		left  uint64
	}
	type outcome struct {
		simulated           time.Duration
		events              int64
		ok, failed, unknown int
	}
	seen, again := map[cut]outcome{}, 0
	for call := int64(1); call <= min(12, base.Calls[0][swarm.Power]); call++ {
		for state := range uint64(2) {
			p := base.Plan
			p.Faults = []plan.Fault{{Kind: swarm.Power, N: state, On: 1, Call: call}}
			var at cut
			r, err := sim.Run(p, sim.Options{Cut: func(event int64, left uint64) bool {
				at = cut{event, left}
				return true
			}})
			if err != nil || r.Verdict != sim.OK {
				t.Fatal(r.Explain(), err)
			}
			came := outcome{r.Simulated, r.Events, r.OK, r.Failed, r.Unknown}
			if was, ok := seen[at]; ok {
				again++
				if was != came {
					t.Errorf("call %d, state %d: %+v, and %+v after another cut that left the same", call, state, came, was)
				}
			}
			seen[at] = came
			if call > 1 {
				continue
			}
			r, err = sim.Run(p, sim.Options{Cut: func(int64, uint64) bool { return false }})
			if err != nil || !r.Known || r.Verdict != sim.OK || r.Events != at.event {
				t.Errorf("a run that is known goes on to event %d, the power went at %d", r.Events, at.event)
			}
		}
	}
	if again == 0 {
		t.Error("no two power cuts left the same")
	}
}
