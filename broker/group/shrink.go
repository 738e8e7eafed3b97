package group

import (
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
)

// shrink reallocates the group maps and the timer heap, which otherwise keep their peak
// capacity. It runs after an expiry check, which also visits every group.
func (s *Shard) shrink() {
	for _, t := range s.types {
		t.shrink()
	}
	s.offsets = copyToFit(s.offsets)
	// Move the timers to a new heap, earliest first. Every timer is due at clock.Never, so PopDue removes
	// and returns the earliest.
	var pending timerHeap
	for s.timers.Len() > 0 {
		at := s.timers.Next()
		t, _ := s.timers.PopDue(clock.Never)
		pending.Add(at, t)
	}
	s.timers = pending
}

// copyToFit copies a map. Unlike maps.Clone it does not copy unused capacity.
func copyToFit[V any](m map[string]V) map[string]V {
	fresh := make(map[string]V, len(m))
	maps.Copy(fresh, m)
	return fresh
}

// deleteAndShrink removes s[i], and reallocates s once it is mostly unused.
func deleteAndShrink[T any](s []T, i int) []T {
	s = slices.Delete(s, i, i+1)
	if len(s) < cap(s)/4 {
		return slices.Clone(s)
	}
	return s
}
