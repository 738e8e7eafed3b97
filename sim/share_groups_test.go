package sim_test

import (
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// The checks of share groups also pass if the clients achieve nothing.
func TestShareGroupWorkloadMakesProgress(t *testing.T) {
	cfg, err := swarm.Parse("duration_ms=6000 think_us=200000 nodes=3 voters=3 replication=3 min_isr=2 txn_writers=1 principals=1 " +
		"share_consumers=3 share_lock_ms=300 share_delivery_limit=2 share_dead_letters=2 share_misbehave_percent=10 share_operate_ms=200")
	if err != nil {
		t.Fatal(err)
	}
	r := run(t, 1, cfg)
	if r.Verdict != sim.OK {
		t.Fatal(r.Explain())
	}
	for _, event := range []string{
		"accepted", "rejected", "renewed", "redelivered", "exhausted", "gap delivered", "dead letter", "offsets reset", "offsets described",
		"invalid acknowledgement", "coordinator compared with its log", "accepted after faults", "partition added",
	} {
		if r.Faults["share groups: "+event] == 0 {
			t.Errorf("counter %q is zero", event)
		}
	}
}
