package sim_test

import (
	"testing"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/internal/timeline"
	"github.com/pawlbroker/pawl/sim/plan"
)

func TestTheTimelineDoesNotChangeTheRun(t *testing.T) {
	for seed := range uint64(8) {
		cfg := drawn(t, seed, small)
		var f timeline.Timeline
		recorded, err := sim.Run(plan.Of(seed, cfg), sim.Options{Timeline: &f})
		if err != nil {
			t.Fatal(err)
		}
		if unseen := run(t, seed, cfg); recorded.Hash != unseen.Hash {
			t.Errorf("seed %d: hash %016x, and %016x without a recorder", seed, recorded.Hash, unseen.Hash)
		}
		if f.Verdict.Verdict != recorded.Verdict || f.Verdict.At != recorded.At || len(f.Faults) != len(recorded.Plan.Faults) {
			t.Errorf("seed %d: the timeline ends with %+v after %d faults; the run with %s", seed, f.Verdict, len(f.Faults), recorded.Explain())
		}
		if len(f.Messages) == 0 || len(f.Replicas) == 0 || len(f.Disks) == 0 || len(f.Operations) == 0 {
			t.Errorf("seed %d: the timeline lacks something", seed)
		}
		for _, m := range f.Messages {
			if max(m.From, m.To) >= len(f.Hosts) {
				t.Fatalf("seed %d: a message from host %d to %d, of %d", seed, m.From, m.To, len(f.Hosts))
			}
		}
	}
}
