package sim_test

import (
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// The checks of the schema registry also pass if the clients achieve nothing.
func TestSchemaWorkloadMakesProgress(t *testing.T) {
	cfg, err := swarm.Parse("duration_ms=3000 think_us=200000 nodes=3 voters=3 replication=3 min_isr=2 principals=1 " +
		"schema_clients=4 offsets_segment_bytes=500 cleanup_ms=50")
	if err != nil {
		t.Fatal(err)
	}
	r := run(t, 1, cfg)
	if r.Verdict != sim.OK {
		t.Fatal(r.Explain())
	}
	for _, event := range []string{
		"register", "register rejected", "delete version", "delete subject", "set level", "read id", "read version", "read subject",
		"history checked", "valid batch accepted", "stored batch checked", "batch rejected: unregistered id",
		"batch rejected: truncated payload", "batch rejected: no prefix", "batch rejected: schema of another subject",
	} {
		if r.Faults["schemas: "+event] == 0 {
			t.Errorf("counter %q is zero", event)
		}
	}
	for _, point := range []string{"checker: retired schema id read", "storage: log compacted"} {
		if r.Reached[point] == 0 {
			t.Errorf("%q is not reached", point)
		}
	}
}
