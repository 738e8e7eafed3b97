package sim_test

import (
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func runWith(t *testing.T, settings string) sim.Result {
	t.Helper()
	cfg, err := swarm.Parse("nodes=4 voters=3 replication=3 min_isr=2 idempotent=2 sessions=3 think_us=60000 skip_percent=100 " + settings)
	if err != nil {
		t.Fatal(err)
	}
	r := run(t, 1, cfg)
	if r.Verdict != sim.OK {
		t.Fatalf("%s: %s", settings, r.Explain())
	}
	return r
}

func TestLatencyIsBoundedUnderEveryCondition(t *testing.T) {
	conditions, checked := strings.Fields("1 2 3 4 5 6 7 8"), map[string]bool{}
	for _, condition := range conditions {
		for event := range runWith(t, "duration_ms=1 condition="+condition).Faults {
			if strings.HasPrefix(event, "latency checked with") {
				checked[event] = true
			}
		}
	}
	if len(checked) != len(conditions) {
		t.Errorf("only %v", checked)
	}
}

func TestPacedRunMakesProgressAndRepeatsFromItsPlan(t *testing.T) {
	const storm = "duration_ms=10000 every_ms.kill=100 every_ms.isolate=300 every_ms.pause=300 "
	unpaced, paced := runWith(t, storm), runWith(t, storm+"burst=1 max_fault_ms=700")
	if paced.OK <= unpaced.OK {
		t.Errorf("%d operations with pacing, %d without", paced.OK, unpaced.OK)
	}
	r := runWith(t, storm+"burst=1 partitions=8 max_fault_ms=2000 aim_percent=100 reconfigure_ms=200")
	if r.Faults["live setting changed"] == 0 || r.Faults["intrusive setting changed"] == 0 {
		t.Errorf("no setting changed: %v", r.Faults)
	}
	if again, err := sim.Run(r.Plan, sim.Options{}); err != nil || again.Hash != r.Hash {
		t.Errorf("hash %016x, then %016x (%v)", r.Hash, again.Hash, err)
	}
}
