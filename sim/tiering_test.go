package sim_test

import (
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// The checks of tiered topics also pass if nothing is ever uploaded.
func TestTieringWorkloadMakesProgress(t *testing.T) {
	cfg, err := swarm.Parse("duration_ms=4000 think_us=100000 nodes=3 voters=3 replication=2 producers=1 segment_bytes=1000 cleanup_ms=50 " +
		"operators=1 shared_topics=1 txn_writers=1 share_consumers=1 tiered_percent=100 tier_manifest_objects=2 store_us=2000 every_ms.store-late-write=500")
	if err != nil {
		t.Fatal(err)
	}
	r := run(t, 1, cfg)
	if r.Verdict != sim.OK {
		t.Fatal(r.Explain())
	}
	for _, point := range []string{
		"checker: local copy of uploaded records removed", "checker: tiered records expired", "partition: fetch served from the object store",
		"partition: timestamp searched in the object store", "partition: follower starts after the uploaded records", "tier: manifest proposed", "tier: upload failed",
	} {
		if r.Reached[point] == 0 {
			t.Errorf("%q was not reached", point)
		}
	}
	for _, event := range []string{"topic read from the store", "retention during an outage", "topic deleted"} {
		if r.Faults["tiering: "+event] == 0 {
			t.Errorf("counter %q is zero", event)
		}
	}
}
