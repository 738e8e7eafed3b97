package cluster

import (
	"testing"

	"github.com/pawlbroker/pawl/sim/swarm"
)

func TestMonitorsRunWhereNeededAndInSomeOtherRuns(t *testing.T) {
	const seeds = 200
	for _, test := range []struct {
		scenario       swarm.Scenario
		demotionMillis int64
		least, most    int
	}{
		{swarm.AnyScenarios, 0, seeds, seeds},
		{swarm.NotifierOutage, 0, seeds, seeds},
		{swarm.LostMajority, 0, seeds, seeds},
		{swarm.NoScenario, 100, seeds, seeds},
		{swarm.NoScenario, 0, seeds / 10, seeds / 3},
	} {
		cfg := swarm.Plain()
		cfg.Scenario, cfg.Degradation.DemotionMillis = test.scenario, test.demotionMillis
		enabled := 0
		for seed := range uint64(seeds) {
			if c := New(seed, cfg); c.nodeConfig(c.Machines[0]).Monitor.Enabled {
				enabled++
			}
		}
		if enabled < test.least || enabled > test.most {
			t.Errorf("%+v: %d runs have monitors", test, enabled)
		}
	}
}
