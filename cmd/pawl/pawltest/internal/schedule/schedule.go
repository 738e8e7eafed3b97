// Package schedule turns a seed into a sequence of faults.
package schedule

import (
	"math/rand/v2"
	"slices"
	"time"
)

// Each fault lasts from minFault to maxFault, and follows a pause from minPause to maxPause.
const (
	minPause, maxPause = time.Second, 3 * time.Second
	minFault, maxFault = time.Second, 6 * time.Second

	// MinDuration always has room for one fault.
	MinDuration = maxPause + minFault
)

// Step is one fault. Its times count from the start of the schedule.
type Step struct {
	Fault      string
	Start, End time.Duration
	Pick       uint64 // random; selects the target
}

// New returns faults that do not overlap and end within duration. They come in rounds, in which each of the
// named faults occurs once. Schedules of one seed differ by their index.
func New(seed, index uint64, duration time.Duration, faults []string) (steps []Step) {
	rng := rand.New(rand.NewPCG(seed, index))
	between := func(low, high time.Duration) time.Duration {
		return (low + time.Duration(rng.Int64N(int64(high-low)))).Truncate(time.Millisecond)
	}
	round := slices.Compact(slices.Sorted(slices.Values(faults)))
	var now time.Duration
	for len(round) > 0 {
		rng.Shuffle(len(round), func(i, j int) { round[i], round[j] = round[j], round[i] })
		for _, fault := range round {
			start := now + between(minPause, maxPause)
			if start+minFault > duration {
				return steps
			}
			now = min(start+between(minFault, maxFault), duration)
			steps = append(steps, Step{Fault: fault, Start: start, End: now, Pick: rng.Uint64()})
		}
	}
	return nil
}
