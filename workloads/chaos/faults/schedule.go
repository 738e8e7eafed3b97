package faults

import (
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// Each fault follows a pause from minPause to maxPause.
	minPause, maxPause = time.Second, 1100 * time.Millisecond
	// minFault is the least to which the end of a schedule shortens a fault.
	minFault = time.Second
	// minDuration always has room for one fault.
	minDuration = 4 * time.Second
)

// step is one fault. Its times count from the start of the schedule.
type step struct {
	fault      string
	start, end time.Duration
	pick       uint64 // random; selects the target
}

// newSchedule returns faults that do not overlap and end within duration. They come in rounds, in which each of the
// named faults occurs once. The first round begins with the aimed faults, so that a short run has them all.
// Schedules of one seed differ by their index.
func newSchedule(seed, index uint64, duration time.Duration, names []string) (steps []step) {
	rng := rand.New(rand.NewPCG(seed, index))
	between := func(low, high time.Duration) time.Duration {
		return (low + time.Duration(rng.Int64N(int64(high-low)+1))).Truncate(time.Millisecond)
	}
	round := slices.Compact(slices.Sorted(slices.Values(names)))
	round = slices.DeleteFunc(round, func(name string) bool { return kinds[name].longest == 0 })
	var now time.Duration
	for len(round) > 0 {
		rng.Shuffle(len(round), func(i, j int) { round[i], round[j] = round[j], round[i] })
		if len(steps) == 0 {
			round = aimedFirst(round)
		}
		for _, name := range round {
			start := now + between(minPause, maxPause)
			if start+minFault > duration {
				return steps
			}
			now = min(start+between(kinds[name].shortest, kinds[name].longest), duration)
			steps = append(steps, step{name, start, now, rng.Uint64()})
		}
		round = slices.DeleteFunc(round, func(name string) bool { return kinds[name].once })
	}
	return steps
}

// firstRound returns the steps before the first repetition of a fault.
func firstRound(steps []step) []step {
	for i, s := range steps {
		if slices.ContainsFunc(steps[:i], func(earlier step) bool { return earlier.fault == s.fault }) {
			return steps[:i]
		}
	}
	return steps
}

func aimedFirst(names []string) []string {
	var aimed, others []string
	for _, name := range names {
		if kinds[name].aimed {
			aimed = append(aimed, name)
		} else {
			others = append(others, name)
		}
	}
	return append(aimed, others...)
}
