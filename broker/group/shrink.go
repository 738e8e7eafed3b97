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
	s.offsets = resized(s.offsets)
	// Move the timers to a new heap, earliest first. Every timer is due at clock.Never, so Due removes and
	// returns the earliest.
	var pending timers
	for s.timer.Len() > 0 {
		at := s.timer.Next()
		t, _ := s.timer.Due(clock.Never)
		pending.Add(at, t)
	}
	s.timer = pending
}

// resized copies a map. Unlike maps.Clone it does not copy unused capacity.
func resized[V any](m map[string]V) map[string]V {
	fresh := make(map[string]V, len(m))
	maps.Copy(fresh, m)
	return fresh
}

// deleteAt removes s[i], and reallocates s once it is mostly unused.
func deleteAt[T any](s []T, i int) []T {
	if s = slices.Delete(s, i, i+1); len(s) < cap(s)/4 {
		return slices.Clone(s)
	}
	return s
}
