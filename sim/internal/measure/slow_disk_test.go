package measure

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/sim/internal/checker/delay"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/fault"
	"github.com/pawlbroker/pawl/sim/internal/workload"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

func TestASlowDiskExcusesOnlyItsLastSync(t *testing.T) {
	s, err := scenariofile.Parse([]byte(`{zones: {a: [1, 2, 3]}, voters: [1], topics: {t: {partitions: 1}}, load: {duration: 6s},
  events: [{at: 1s, action: slow-disk, nodes: [1], for: 500ms, delay: 3s}]}`))
	if err != nil {
		t.Fatal(err)
	}
	for _, extra := range []time.Duration{0, 5 * time.Second} {
		p := plan.Of(2, baseline(t, "num.partitions=1")) // the slow node is the only voter, so requests wait for it
		p.Decided, p.Config.Nodes, p.Config.Voters = true, 3, 1
		c := cluster.New(p.Seed, p.Config)
		c.UseScenario(s)
		delay.Attach(c)
		// During the event, the disk is slower than the scenario says.
		var prolong func()
		prolong = func() {
			if m := c.Machine(1); m.CommitDelay > 0 {
				m.CommitDelay += extra
				schedule.After(c.Kernel, 400*time.Millisecond, func() { m.CommitDelay -= extra })
			} else {
				schedule.After(c.Kernel, 50*time.Microsecond, prolong)
			}
		}
		prolong()
		load := workload.New(c)
		Run(&p, load, fault.NewInjector(c, load), nil)
		if v := c.Check.First(); (v != nil) != (extra > 0) || c.LivenessFailure != "" {
			t.Errorf("%v longer: got %v %s", extra, v, c.LivenessFailure)
		}
	}
}
