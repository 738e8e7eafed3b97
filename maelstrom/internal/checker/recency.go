package checker

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/linearizability/anomaly"
)

// maxTimeline is the running maximum of a value over time: the maximum rose to values[i] at times[i].
// The zero value is an empty timeline.
type maxTimeline struct {
	times  []time.Duration
	values []int64
}

// newMaxTimeline builds a timeline from points in any order.
func newMaxTimeline(points []point) maxTimeline {
	slices.SortFunc(points, func(a, b point) int { return cmp.Compare(a.at, b.at) })
	var t maxTimeline
	for _, p := range points {
		if n := len(t.values); n == 0 || p.value > t.values[n-1] {
			t.times = append(t.times, p.at)
			t.values = append(t.values, p.value)
		}
	}
	return t
}

type point struct {
	at    time.Duration
	value int64
}

// maxBefore returns the greatest value at any time strictly before at, or -1 if there is none.
func (t maxTimeline) maxBefore(at time.Duration) int64 {
	i, _ := slices.BinarySearch(t.times, at)
	if i == 0 {
		return -1
	}
	return t.values[i-1]
}

// checkRecency checks that a poll reflects every send acknowledged before it began. It
// assumes that a poll returns all available messages, as pawl's node does, and would be too
// strict for a node that limits them.
func (c *historyChecker) checkRecency() {
	acknowledged := map[string][]point{}
	for _, op := range c.history.Ops {
		if op.Kind == Send && op.Outcome == OK {
			acknowledged[op.Key] = append(acknowledged[op.Key], point{op.Ended, op.Offset})
		}
	}
	reached := map[string]maxTimeline{}
	for key, points := range acknowledged {
		reached[key] = newMaxTimeline(points)
	}
	for i, op := range c.history.Ops {
		if op.Kind != Poll || op.Outcome != OK {
			continue
		}
		for _, key := range slices.Sorted(maps.Keys(op.Asked)) {
			want := reached[key].maxBefore(op.Invoked)
			// got is the highest offset that the poll accounts for. An empty poll claims that there
			// is nothing from the requested offset (op.Asked) on.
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

// checkCommits checks each key's committed offset as a register that only grows. A list is
// a list_committed_offsets request. It must return at least what was acknowledged or listed
// before it began, and at most what some client had sent in a commit by its end.
func (c *historyChecker) checkCommits() {
	acknowledged, sent := map[string][]point{}, map[string][]point{}
	for _, commit := range c.history.Commits {
		for key, offset := range commit.Offsets {
			sent[key] = append(sent[key], point{commit.Invoked, offset})
			if commit.OK {
				acknowledged[key] = append(acknowledged[key], point{commit.Ended, offset})
			}
		}
	}
	for _, list := range c.history.Lists {
		for key, offset := range list.Offsets {
			acknowledged[key] = append(acknowledged[key], point{list.Ended, offset})
		}
	}
	lower, upper := map[string]maxTimeline{}, map[string]maxTimeline{}
	for key, points := range acknowledged {
		lower[key] = newMaxTimeline(points)
	}
	for key, points := range sent {
		upper[key] = newMaxTimeline(points)
	}
	for i, list := range c.history.Lists {
		for _, key := range list.Keys {
			got, ok := list.Offsets[key]
			if !ok {
				got = -1 // no commit, which is also what maxBefore returns for none
			}
			if want := lower[key].maxBefore(list.Invoked); got < want {
				c.report(CommitLost, "list %d key %s: %d, but %d was committed before", i, key, got, want)
			}
			// Adding 1 includes a commit that was sent at the instant when the list ended.
			if limit := upper[key].maxBefore(list.Ended + 1); got > limit {
				c.report(CommitMadeUp, "list %d key %s: %d, but the highest commit is %d", i, key, got, limit)
			}
		}
		for _, key := range slices.Sorted(maps.Keys(list.Offsets)) {
			if !slices.Contains(list.Keys, key) {
				c.report(CommitMadeUp, "list %d: key %s was not requested", i, key)
			}
		}
	}
}
