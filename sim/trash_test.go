package sim_test

import (
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// The checks of the trash also pass if its client achieves nothing.
func TestTrashWorkloadMakesProgress(t *testing.T) {
	cfg, err := swarm.Parse("duration_ms=2000 think_us=200000 nodes=3 voters=3 replication=3 min_isr=2 trash_ms=1000")
	if err != nil {
		t.Fatal(err)
	}
	if r := run(t, 1, cfg); r.Verdict != sim.OK || r.Faults["trash: undeleted topic checked"] < 2 {
		t.Fatal(r.Explain(), r.Faults)
	}
}
