package sim

import (
	"testing"

	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// The checks of backups also pass if none is made.
func TestBackupsAreMadeAndRestored(t *testing.T) {
	const settings = "duration_ms=4000 net_us=500 disk_us=5000 txn_writers=6 txn_processors=1 txn_eager=1 keyed_topics=1 " +
		"backup_pause_ms=20 backup_chunk_bytes=2000 backup_keep=2 backup_kill_percent=30 backup_store_fault_percent=1"
	r, err := tenantWorld(t, settings).run(Options{})
	if err != nil || r.Verdict != OK {
		t.Fatal(r.Explain(), err)
	}
	for _, event := range []string{"transactions: committed", "backup: created under load", "backup: restored"} {
		if r.Faults[event] == 0 {
			t.Errorf("counter %q is zero", event)
		}
	}
	for _, point := range []string{"backup: cut waits for markers", "transaction: commit rejected during a backup's cut"} {
		if r.Reached[point] == 0 {
			t.Errorf("%q is not reached", point)
		}
	}
}

// The swarm rarely compacts beyond a cut before the backup has copied up to it. The first seed does that, and the
// others stand in if a change shifts the timing.
func TestBackupSurvivesCompactionBeyondItsCut(t *testing.T) {
	const point, firstSeed, maxSeeds = "backup: compaction passes the cut", 20, 300
	cfg, err := swarm.Parse("duration_ms=10000 keyed_topics=3 cleanup_ms=50 backup_pause_ms=100 every_ms.sync-error=4000 every_ms.narrow-link=300")
	if err != nil {
		t.Fatal(err)
	}
	for i := range uint64(maxSeeds) {
		r, err := Run(plan.Of(firstSeed+i, cfg), Options{})
		if err != nil || r.Verdict != OK {
			t.Fatal(r.Explain(), err)
		}
		if r.Reached[point] > 0 {
			return
		}
	}
	t.Errorf("%d seeds do not reach %q", maxSeeds, point)
}
