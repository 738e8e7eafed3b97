package assignor

import (
	"cmp"
	"slices"
)

// In this file, members and topics are indexes into w.Members and w.Topics. Partitions are numbered across
// all topics: those of topic t run from w.topicStart[t] up to w.topicStart[t+1]. A member's load is the
// number of partitions that it owns.

// maxBalancePasses bounds the passes over all topics. When subscriptions overlap in a chain,
// balancing one topic unbalances the next, and each pass roughly halves the remaining
// imbalance.
const maxBalancePasses = 16

// assignHeterogeneous is the uniform assignor for members with different subscriptions. It
// first gives each unassigned partition to the least loaded subscriber, taking the topics in
// topicOrder. It then moves each topic's partitions from the most to the least loaded
// subscribers, until no move improves the balance.
//
// A pass costs O((subscriptions + partitions) log members).
func (w *workspace) assignHeterogeneous() {
	subscribers := w.subscribers()
	order := w.topicOrder(subscribers)
	for _, t := range order {
		w.assignUnowned(t, subscribers[t])
	}
	head, next := make([]int32, len(w.Members)), make([]int32, len(w.owner))
	for range maxBalancePasses {
		moved := false
		for _, t := range order {
			topicMoved := w.balanceTopic(t, subscribers[t], head, next)
			moved = moved || topicMoved
		}
		if !moved {
			return
		}
	}
}

// subscribers returns the members that subscribe to each topic.
func (w *workspace) subscribers() [][]int32 {
	lists := make([][]int32, len(w.Topics))
	for m := range w.Members {
		for _, t := range w.Members[m].Topics {
			lists[t] = append(lists[t], int32(m))
		}
	}
	return lists
}

// topicOrder returns the topics that have subscribers, those with the most partitions per
// subscriber first.
func (w *workspace) topicOrder(subscribers [][]int32) []int32 {
	var order []int32
	for t := range w.Topics {
		if len(subscribers[t]) > 0 {
			order = append(order, int32(t))
		}
	}
	slices.SortStableFunc(order, func(a, b int32) int {
		// Compare the two ratios by cross-multiplying. In a tie, the topic with fewer subscribers is first.
		subscribersA, subscribersB := int64(len(subscribers[a])), int64(len(subscribers[b]))
		partitionsA, partitionsB := int64(w.Topics[a].Partitions), int64(w.Topics[b].Partitions)
		return cmp.Or(cmp.Compare(partitionsB*subscribersA, partitionsA*subscribersB), cmp.Compare(subscribersA, subscribersB))
	})
	return order
}

// assignUnowned gives each unassigned partition of a topic to its least loaded subscriber.
func (w *workspace) assignUnowned(t int32, subscribers []int32) {
	var leastLoaded loadHeap // built only if a partition needs it
	for p := w.topicStart[t]; p < w.topicStart[t+1]; p++ {
		if w.owner[p] != unassigned {
			continue
		}
		if leastLoaded == nil {
			leastLoaded = w.newLoadHeap(subscribers, leastLoadedFirst)
		}
		m := leastLoaded[0].member
		w.assign(p, m)
		leastLoaded[0].key++
		leastLoaded.siftDown(0)
	}
}

// balanceTopic moves a topic's partitions until none of their owners has two partitions more than another
// subscriber. head and next are scratch space for a linked list of each member's partitions of the topic:
// head[m] is member m's first partition, next[p] is the one after p, and unassigned ends a list.
func (w *workspace) balanceTopic(t int32, subscribers, head, next []int32) (moved bool) {
	low, high := w.load[subscribers[0]], w.load[subscribers[0]]
	for _, m := range subscribers {
		low, high = min(low, w.load[m]), max(high, w.load[m])
		head[m] = unassigned
	}
	if high-low < 2 {
		return false
	}

	// Build the lists, backwards so that they ascend, and collect the members that own a partition.
	var owners []int32
	for p := w.topicStart[t+1] - 1; p >= w.topicStart[t]; p-- {
		m := w.owner[p]
		if head[m] == unassigned {
			owners = append(owners, m)
		}
		next[p] = head[m]
		head[m] = p
	}

	// An entry whose key no longer matches its member's load is stale.
	leastLoaded := w.newLoadHeap(subscribers, leastLoadedFirst)
	mostLoaded := w.newLoadHeap(owners, mostLoadedFirst)
	for len(mostLoaded) > 0 {
		if mostLoaded[0].key != -w.load[mostLoaded[0].member] {
			mostLoaded.pop() // a stale entry
			continue
		}
		for leastLoaded[0].key != w.load[leastLoaded[0].member] {
			leastLoaded.pop() // a stale entry
		}
		from, to := mostLoaded[0].member, leastLoaded[0].member
		if w.load[from]-w.load[to] < 2 {
			return moved
		}
		p := head[from]
		head[from] = next[p]
		w.unassign(p)
		w.assign(p, to)
		moved = true
		// Update the heaps. In leastLoaded, the receiver's entry sinks and the donor gets a new one. In
		// mostLoaded, the donor's entry sinks, or is removed if the donor has no partition of this topic left to give.
		leastLoaded[0].key++
		leastLoaded.siftDown(0)
		leastLoaded.push(heapEntry{w.load[from], from})
		if head[from] == unassigned {
			mostLoaded.pop()
		} else {
			mostLoaded[0].key++
			mostLoaded.siftDown(0)
		}
	}
	return moved
}

// heapEntry is a member in a heap.
type heapEntry struct{ key, member int32 }

func (e heapEntry) less(other heapEntry) bool {
	if e.key != other.key {
		return e.key < other.key
	}
	return e.member < other.member
}

// loadHeap is a min-heap. A member may have several entries, of which only the one with its current
// load is valid.
type loadHeap []heapEntry

// The signs by which a heap multiplies the loads to get its keys.
const (
	leastLoadedFirst = 1
	mostLoadedFirst  = -1
)

// newLoadHeap returns a heap of members, keyed by sign times their load.
func (w *workspace) newLoadHeap(members []int32, sign int32) loadHeap {
	h := make(loadHeap, len(members))
	for i, m := range members {
		h[i] = heapEntry{sign * w.load[m], m}
	}
	for i := len(h)/2 - 1; i >= 0; i-- {
		h.siftDown(i)
	}
	return h
}

// siftDown moves the entry at i towards the leaves until the heap is in order.
func (h loadHeap) siftDown(i int) {
	for {
		smallest := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(h); child++ {
			if h[child].less(h[smallest]) {
				smallest = child
			}
		}
		if smallest == i {
			return
		}
		h[i], h[smallest] = h[smallest], h[i]
		i = smallest
	}
}

func (h *loadHeap) push(e heapEntry) {
	*h = append(*h, e)
	for i := len(*h) - 1; i > 0; {
		parent := (i - 1) / 2
		if !(*h)[i].less((*h)[parent]) {
			return
		}
		(*h)[i], (*h)[parent] = (*h)[parent], (*h)[i]
		i = parent
	}
}

func (h *loadHeap) pop() {
	last := len(*h) - 1
	(*h)[0] = (*h)[last]
	*h = (*h)[:last]
	h.siftDown(0)
}
