package migration

import (
	"testing"

	"github.com/pawlbroker/pawl/sim/internal/checker/observer"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func TestEveryEndingPassesAndRepeats(t *testing.T) {
	cfg := swarm.Plain()
	attach := func(c *cluster.Cluster) func() {
		observer.Attach(c)
		return c.AwaitConvergence
	}
	for i, end := range endings {
		cfg.Link = swarm.Link{LoadMillis: 500, FaultKinds: 1, Ending: int64(i + 1)}
		if err := cfg.Validate(); err != nil {
			t.Fatal(err)
		}
		run := cluster.New(uint64(i), cfg)
		Run(run, attach)
		if v := run.Check.First(); v != nil {
			t.Errorf("%s: %s", v.Check, v.Text)
		} else if run.Counts["link: promoted"]+run.Counts["link: failed over"] != 1 {
			t.Errorf("%s has no cutover: %v", end.name, run.Counts)
		}
		if testing.Short() && i > 0 {
			continue
		}
		again := cluster.New(uint64(i), cfg)
		if Run(again, attach); again.Kernel.Trace.Sum() != run.Kernel.Trace.Sum() {
			t.Errorf("%s is not deterministic", end.name)
		}
	}
	if cfg.Link.Ending++; cfg.Validate() == nil {
		t.Errorf("link_ending=%d is accepted", cfg.Link.Ending)
	}
}
