package sim_test

import (
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// The checks of retention and compaction would also pass if nothing were ever removed.
func TestCleanupWorkloadRemovesRecordsAfterAnUpgrade(t *testing.T) {
	cfg, err := swarm.Parse("nodes=3 voters=3 replication=3 min_isr=2 duration_ms=6000 think_us=100000 every_ms.kill=2000 " +
		"committers=2 keyed_topics=6 keys=15 cleanup_ms=200 offsets_segment_bytes=500 open_files=4 upgrade=1")
	if err != nil {
		t.Fatal(err)
	}
	r := run(t, 2, cfg)
	if r.Verdict != sim.OK {
		t.Fatal(r.Explain())
	}
	for _, event := range []string{
		"upgrade: old release started", "cleanup: offset expired", "cleanup: superseded record removed",
		"cleanup: tombstone purged", "cleanup: final scan", "cleanup of offsets: superseded record removed",
	} {
		if r.Faults[event] == 0 {
			t.Errorf("%q never happened", event)
		}
	}
}

func TestSegmentsAreSplitWhileSpaceIsLow(t *testing.T) {
	cfg, err := swarm.Parse("nodes=3 voters=3 replication=3 min_isr=2 duration_ms=5000 think_us=100000 every_ms.power=2000 deleters=1 " +
		"segment_bytes=16384 index_interval_bytes=1 keyed_topics=3 keys=15 cleanup_ms=200 cleaner_buffer_bytes=32 reserve_bytes=67108864 low_space=1")
	if err != nil {
		t.Fatal(err)
	}
	r := run(t, 2, cfg)
	if r.Verdict != sim.OK {
		t.Fatal(r.Explain())
	}
	for _, point := range []string{
		"partition: part of a segment expired", "storage: segment shortened by a split", "storage: deleted records freed by a split",
	} {
		if r.Reached[point] == 0 {
			t.Errorf("%q was never reached", point)
		}
	}
}
