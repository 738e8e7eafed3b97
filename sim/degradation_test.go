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
