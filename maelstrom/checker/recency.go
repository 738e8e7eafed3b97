package checker

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/linearizability/anomaly"
)

// timeline is the running maximum of a value over time: the maximum rose to max[i] at time at[i].
// The zero value is an empty timeline.
type timeline struct {
	at  []time.Duration
	max []int64
}

// timelineOf builds a timeline from points in any order.
func timelineOf(points []point) timeline {
	slices.SortFunc(points, func(a, b point) int { return cmp.Compare(a.at, b.at) })
	var t timeline
	for _, p := range points {
		if n := len(t.max); n == 0 || p.value > t.max[n-1] {
			t.at, t.max = append(t.at, p.at), append(t.max, p.value)
		}
	}
	return t
}

type point struct {
	at    time.Duration
	value int64
}

// before returns the greatest value at any time strictly before at, or -1 if there is none.
func (t timeline) before(at time.Duration) int64 {
	i, _ := slices.BinarySearch(t.at, at)
	if i == 0 {
		return -1
	}
	return t.max[i-1]
}

// checkRecency checks that a poll reflects every send acknowledged before it began. It
// assumes that a poll returns all available messages, as pawl's node does, and would be too
// strict for a node that limits them.
func (c *check) checkRecency() {
	acknowledged := map[string][]point{}
	for _, op := range c.h.Ops {
		if op.Kind == Send && op.Outcome == OK {
			acknowledged[op.Key] = append(acknowledged[op.Key], point{op.Ended, op.Offset})
		}
	}
	reached := map[string]timeline{}
	for key, points := range acknowledged {
		reached[key] = timelineOf(points)
	}
	for i, op := range c.h.Ops {
		if op.Kind != Poll || op.Outcome != OK {
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(op.Asked)) {
			want := reached[key].before(op.Invoked)
			// got is the highest offset that the poll accounts for. An empty poll claims that there
			// is nothing from the requested offset on.
			got := op.Asked[key] - 1
			if reads := op.Reads[key]; len(reads) > 0 {
				got = reads[len(reads)-1].Offset
			}
			if got < want {
				c.report(anomaly.StaleRead, "op %d process %d key %s: asked from %d, reached %d, but %d was acknowledged before",
					i, op.Process, key, op.Asked[key], got, want)
			}
		}
	}
}

// checkCommits checks each key's committed offset as a register that only grows. A list
// must return at least what was acknowledged or listed before it began, and at most what
// some client had sent by its end.
func (c *check) checkCommits() {
	acknowledged, sent := map[string][]point{}, map[string][]point{}
	for _, commit := range c.h.Commits {
		for key, offset := range commit.Offsets {
			sent[key] = append(sent[key], point{commit.Invoked, offset})
			if commit.OK {
				acknowledged[key] = append(acknowledged[key], point{commit.Ended, offset})
			}
		}
	}
	for _, l := range c.h.Lists {
		for key, offset := range l.Offsets {
			acknowledged[key] = append(acknowledged[key], point{l.Ended, offset})
		}
	}
	lower, upper := map[string]timeline{}, map[string]timeline{}
	for key, points := range acknowledged {
		lower[key] = timelineOf(points)
	}
	for key, points := range sent {
		upper[key] = timelineOf(points)
	}
	for i, l := range c.h.Lists {
		for _, key := range l.Keys {
			got, ok := l.Offsets[key]
			if !ok {
				got = -1 // no commit, which is also what before returns for none
			}
			if want := lower[key].before(l.Invoked); got < want {
				c.report(CommitLost, "list %d key %s: %d, but %d was committed before", i, key, got, want)
			}
			// Adding 1 includes a commit that was sent at the instant when the list ended.
			if limit := upper[key].before(l.Ended + 1); got > limit {
				c.report(CommitMadeUp, "list %d key %s: %d, but the highest commit is %d", i, key, got, limit)
			}
		}
		for _, key := range slices.Sorted(maps.Keys(l.Offsets)) {
			if !slices.Contains(l.Keys, key) {
				c.report(CommitMadeUp, "list %d: key %s was not requested", i, key)
			}
		}
	}
}
