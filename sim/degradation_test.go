package sim_test

import (
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// All the leaderships in a full directory move at once, which the rate limit of demotion does not cover.
func TestAFullDirectoryOfADemotedNodeIsNoDemotion(t *testing.T) {
	cfg, err := swarm.Parse(`
		duration_ms=10000 nodes=2 replication=2 min_isr=2 producers=2 idempotent=3 readers=1 sessions=3 partitions=24
		acks=1 think_us=20000 net_us=1000 disk_us=100 more_disks=1 reserve_bytes=262144 skip_percent=100
		degrade=1 demotion_ms=500 every_ms.disk-full=1500
	`)
	if err != nil {
		t.Fatal(err)
	}
	// About one seed in six has the situation.
	for seed := uint64(1); seed <= 60; seed++ {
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
