package schedule

import (
	"slices"
	"testing"
	"time"
)

func TestScheduleDependsOnlyOnSeedIndexAndSetOfFaults(t *testing.T) {
	faults := []string{"a", "b", "c"}
	for seed := range uint64(200) {
		steps := New(seed, 0, time.Minute, faults)
		if !slices.Equal(steps, New(seed, 0, time.Minute, []string{"c", "a", "b", "a"})) {
			t.Fatalf("seed %d: the order of the names matters", seed)
		}
		if slices.Equal(steps, New(seed+1, 0, time.Minute, faults)) || slices.Equal(steps, New(seed, 1, time.Minute, faults)) {
			t.Fatalf("seed %d: another seed or index has the same schedule", seed)
		}
		var end time.Duration
		for _, s := range steps {
			if s.Start < end+minPause || s.End < s.Start+minFault || s.End > time.Minute {
				t.Fatalf("seed %d: %+v follows a fault that ended at %v", seed, s, end)
			}
			end = s.End
		}
		if round := []string{steps[0].Fault, steps[1].Fault, steps[2].Fault}; !slices.Equal(slices.Sorted(slices.Values(round)), faults) {
			t.Fatalf("seed %d: the first round is %v", seed, round)
		}
		if len(New(seed, 0, MinDuration, faults)) == 0 {
			t.Fatalf("seed %d: no fault in %v", seed, MinDuration)
		}
	}
}
