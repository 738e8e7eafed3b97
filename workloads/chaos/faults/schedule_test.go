package faults

import (
	"slices"
	"testing"
	"time"
)

func TestScheduleDependsOnlyOnSeedIndexAndSetOfFaults(t *testing.T) {
	faults := []string{"crash", "failover", "fencing"}
	for seed := range uint64(200) {
		steps := newSchedule(seed, 0, time.Minute, faults)
		if !slices.Equal(steps, newSchedule(seed, 0, time.Minute, []string{"fencing", "crash", "failover", "crash"})) {
			t.Fatalf("seed %d: the order of the names matters", seed)
		}
		if slices.Equal(steps, newSchedule(seed+1, 0, time.Minute, faults)) || slices.Equal(steps, newSchedule(seed, 1, time.Minute, faults)) {
			t.Fatalf("seed %d: another seed or index has the same schedule", seed)
		}
		var end time.Duration
		for _, s := range steps {
			if s.start < end+minPause || s.end < s.start+minFault || s.end > time.Minute {
				t.Fatalf("seed %d: %+v follows a fault that ended at %v", seed, s, end)
			}
			end = s.end
		}
		if round := []string{steps[0].fault, steps[1].fault, steps[2].fault}; !slices.Equal(slices.Sorted(slices.Values(round)), faults) {
			t.Fatalf("seed %d: the first round is %v", seed, round)
		}
		if len(newSchedule(seed, 0, minDuration, faults)) == 0 {
			t.Fatalf("seed %d: no fault in %v", seed, minDuration)
		}
	}
}

func TestHalfAMinuteHasEveryAimedFaultAndAMinuteEveryFault(t *testing.T) {
	for seed := range uint64(200) {
		for name, k := range kinds {
			if k.longest == 0 {
				continue // it is outside the schedule
			}
			duration := time.Minute
			if k.aimed {
				duration /= 2
			}
			if !slices.ContainsFunc(newSchedule(seed, 0, duration, Names()), func(s step) bool { return s.fault == name }) {
				t.Fatalf("seed %d: no %s in %v", seed, name, duration)
			}
		}
	}
}

func TestOutageComesOnce(t *testing.T) {
	if steps := newSchedule(1, 0, time.Minute, []string{"outage"}); len(steps) != 1 {
		t.Errorf("got %+v", steps)
	}
}

func TestFirstRoundHasEachFaultOnce(t *testing.T) {
	want := slices.DeleteFunc(Names(), func(name string) bool { return kinds[name].service != "" })
	for seed := range uint64(200) {
		var names []string
		for _, s := range withDependencyOutage(firstRound(newSchedule(seed, 0, time.Minute, Names())), seed) {
			names = append(names, s.fault)
		}
		if slices.Sort(names); !slices.Equal(names, want) {
			t.Fatalf("seed %d: got %v", seed, names)
		}
	}
}
