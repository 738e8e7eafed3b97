package sim_test

import (
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// Seeds run until every kind of step has occurred. The intervals are so long that only the sequencer injects faults.
func TestAimedFaultsStrikeAndReplay(t *testing.T) {
	cfg, err := swarm.Parse("nodes=3 voters=3 replication=3 min_isr=2 idempotent=2 committers=1 think_us=40000 duration_ms=3000 " +
		"session_ms=600 lag_ms=1000 segment_bytes=1000 burst=4 aim_percent=60 stage_ms=300 read_back_ms=1200 " +
		"every_ms.kill=1000000000 every_ms.power=1000000000 every_ms.wipe=1000000000")
	if err != nil {
		t.Fatal(err)
	}
	cfg.Scenario = swarm.NoScenario
	missing := map[string]bool{}
	for event := range strings.SplitSeq("fault aimed at a coverage point,fault aimed at a segment roll,"+
		"staged fault,crash after the last write,read back before healing", ",") {
		missing[event] = true
	}
	for seed := uint64(1); seed <= 100 && len(missing) > 0; seed++ {
		r := run(t, seed, cfg)
		if r.Verdict != sim.OK {
			t.Fatalf("seed %d: %s", seed, r.Explain())
		}
		if again, err := sim.Run(r.Plan, sim.Options{}); err != nil || again.Hash != r.Hash {
			t.Fatalf("seed %d: hash %016x, and %016x from the plan (%v)", seed, r.Hash, again.Hash, err)
		}
		for _, f := range r.Plan.Faults {
			if f.Kind != swarm.Kill && f.Kind != swarm.Power {
				t.Errorf("seed %d: a fault that is disabled or destroys data was aimed: %v", seed, f)
			}
		}
		for event := range r.Faults {
			delete(missing, event)
		}
	}
	if len(missing) > 0 {
		t.Errorf("never occurred: %v", missing)
	}
}

// Seeds run until a fault and a client's change have interrupted every kind of operation.
func TestPendingOperationsAreInterruptedAndReplay(t *testing.T) {
	const common = "nodes=3 replication=3 min_isr=2 duration_ms=3000 session_ms=600 lag_ms=1000 net_us=3000 disk_us=3000 " +
		"think_us=30000 scenario=none pending_percent=100 operators=1 every_ms.kill=1000000000 "
	for settings, operations := range map[string][]string{
		"producers=2 acks=1 commit=1 every_ms.isolate=1000000000": {"an election", "a comparison of logs", "a truncation"},
		"nodes=4 members=2 txn_writers=1 slowdown=3":              {"a move", "a rebalance", "a transaction"},
	} {
		cfg, err := swarm.Parse(common + settings)
		if err != nil {
			t.Fatal(err)
		}
		missing := map[string]bool{}
		for _, operation := range operations {
			missing["fault during "+operation], missing["change during "+operation] = true, true
		}
		for seed := uint64(1); seed <= 200 && len(missing) > 0; seed++ {
			r, before := run(t, seed, cfg), len(missing)
			if r.Verdict != sim.OK {
				t.Fatalf("seed %d: %s", seed, r.Explain())
			}
			for event := range r.Faults {
				delete(missing, event)
			}
			if len(missing) == before {
				continue
			}
			saved, err := plan.Read(strings.NewReader(r.Plan.String()))
			if err != nil {
				t.Fatal(err)
			}
			if again, err := sim.Run(saved, sim.Options{}); err != nil || again.Hash != r.Hash {
				t.Fatalf("seed %d: hash %016x, and %016x from the plan (%v)", seed, r.Hash, again.Hash, err)
			}
		}
		if len(missing) > 0 {
			t.Errorf("never occurred: %v", missing)
		}
	}
}
