package sim_test

import (
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// The checks of demotion also pass if no node is ever demoted.
func TestGradualFaultsLeadToDemotion(t *testing.T) {
	for name, fault := range map[string]string{"disk": "degrade=1", "network": "degrade=2", "crashes": "degrade=5"} {
		cfg, err := swarm.Parse("duration_ms=15000 think_us=80000 nodes=3 voters=3 replication=3 min_isr=2 partitions=6 idempotent=2 " +
			"sessions=3 rebalance_s=1 skip_percent=100 demotion_ms=100 " + fault)
		if err != nil {
			t.Fatal(err)
		}
		r := run(t, 1, cfg)
		if r.Verdict != sim.OK {
			t.Fatal(r.Explain())
		}
		// A node that crashes has lost its partitions already.
		if r.Faults["demotion: node demoted"] == 0 || name != "crashes" && r.Faults["demotion: leader moved"] == 0 {
			t.Errorf("%s: no demotion: %v", name, r.Faults)
		}
	}
}

// All the leaderships in a full directory move at once, which the rate limit of demotion does not cover.
func TestAFullDirectoryOfADemotedNodeIsNoDemotion(t *testing.T) {
	cfg, err := swarm.Parse(`
		duration_ms=10000 nodes=2 replication=2 min_isr=2 lag_ms=5000 session_ms=3000 producers=1 idempotent=3
		readers=2 pipelines=2 passers=1 admins=1 expiry_ms=100 members=3 member_session_ms=300
		member_rebalance_ms=20000 operators=1 growth=3 lax=2 sessions=2 partitions=8 acks=1 max_batch=4
		read_bytes=16384 think_us=60000 patience_ms=100 compressed=2 segment_bytes=4000 large_append=500
		journal_file_bytes=32768 journal_grow_bytes=65536 checkpoint_bytes=8192 free_ms=1000
		request_memory_bytes=131072 in_flight=4 frame_ms=2000 scrub_rate=262144 scrub_ms=5000 compression=2
		net_us=1000 disk_us=100 split_percent=60 restart_percent=5 keyed_topics=2 keyed_unclean=1 keys=15
		cleanup_ms=200 cleaner_bytes_per_s=200000 offsets_segment_bytes=500 one_wrong_clock=1 reserve_bytes=262144
		snapshot_bytes=500 snapshot_chunk_bytes=256 discovery=1 more_disks=1 degrade=1 demotion_ms=500 txn_writers=3
		txn_processors=2 txn_protocol=2 txn_late_percent=25 txn_timeout_ms=300 txn_max_epoch=1 txn_aborted_entries=2
		every_ms.disk-full=100 max_fault_ms=3500
	`)
	if err != nil {
		t.Fatal(err)
	}
	for seed := uint64(4); seed < 30; seed++ {
		r := run(t, seed, cfg)
		if r.Verdict != sim.OK {
			t.Fatal(r.Explain())
		}
		if r.Faults["demotion: leader left a full directory"] > 1 {
			return
		}
	}
	t.Fatal("no seed fills a directory in which a demoted node leads several partitions")
}
