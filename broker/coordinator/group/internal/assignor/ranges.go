package assignor

import (
	"cmp"
	"slices"
)

// assignRanges gives each subscriber of a topic a contiguous range of its partitions. If they
// do not divide evenly, the first subscribers get one more. Members are in the same order for
// all topics, static members first, so topics with the same partition count and subscribers are
// co-partitioned.
//
// It costs O(members log members + subscriptions + partitions).
func (w *workspace) assignRanges() {
	// members holds indexes into w.Members, and subscribers counts the subscribers of each topic.
	members := make([]int32, len(w.Members))
	subscribers := make([]int32, len(w.Topics))
	for m := range members {
		members[m] = int32(m)
		for _, t := range w.Members[m].Topics {
			subscribers[t]++
		}
	}
	slices.SortStableFunc(members, func(a, b int32) int {
		x, y := &w.Members[a], &w.Members[b]
		return cmp.Or(staticFirst(x.Instance, y.Instance), cmp.Compare(x.Instance, y.Instance), cmp.Compare(x.ID, y.ID))
	})
	// For each topic, next is its first unassigned partition, and served is how many subscribers have their
	// range. w.topicStart[t] converts a partition of topic t to the numbering across all topics.
	next, served := make([]int32, len(w.Topics)), make([]int32, len(w.Topics))
	for _, m := range members {
		for _, t := range w.Members[m].Topics {
			rangeSize := w.Topics[t].Partitions / subscribers[t]
			if served[t] < w.Topics[t].Partitions%subscribers[t] {
				rangeSize++
			}
			served[t]++
			for range rangeSize {
				w.assign(w.topicStart[t]+next[t], m)
				next[t]++
			}
		}
	}
}

// staticFirst compares two instance ids so that a static member, which has one, precedes a dynamic member.
func staticFirst(a, b string) int {
	switch {
	case (a == "") == (b == ""):
		return 0
	case a == "":
		return 1
	}
	return -1
}
