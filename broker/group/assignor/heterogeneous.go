package assignor

import (
	"cmp"
	"slices"
)

// In this file, members and topics are indexes into w.Members and w.Topics. Partitions are numbered across
// all topics: those of topic t run from w.first[t] up to w.first[t+1]. A member's load is the number of
// partitions that it owns.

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
			moved = w.balanceTopic(t, subscribers[t], head, next) || moved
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
		// Compare pa/na with pb/nb by cross-multiplying. In a tie, the topic with fewer subscribers is
		// first.
		na, nb := int64(len(subscribers[a])), int64(len(subscribers[b]))
		pa, pb := int64(w.Topics[a].Partitions), int64(w.Topics[b].Partitions)
		return cmp.Or(cmp.Compare(pb*na, pa*nb), cmp.Compare(na, nb))
	})
	return order
}

// assignUnowned gives each unassigned partition of a topic to its least loaded subscriber.
func (w *workspace) assignUnowned(t int32, subscribers []int32) {
	// least has the least loaded subscriber on top. It is built only if a partition needs it.
	var least heap
	for p := w.first[t]; p < w.first[t+1]; p++ {
		if w.owner[p] != unassigned {
			continue
		}
		if least == nil {
			least = w.byLoad(subscribers, 1)
		}
		m := least[0].member
		w.assign(p, m)
		least[0].key++
		least.down(0)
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
	for p := w.first[t+1] - 1; p >= w.first[t]; p-- {
		m := w.owner[p]
		if head[m] == unassigned {
			owners = append(owners, m)
		}
		next[p], head[m] = head[m], p
	}
	// least has the least loaded subscriber on top. most is keyed by negated loads, so it has the most
	// loaded owner on top. An entry whose key no longer matches its member's load is stale.
	least, most := w.byLoad(subscribers, 1), w.byLoad(owners, -1)
	for len(most) > 0 {
		if most[0].key != -w.load[most[0].member] {
			most.pop() // a stale entry
			continue
		}
		for least[0].key != w.load[least[0].member] {
			least.pop() // a stale entry
		}
		from, to := most[0].member, least[0].member
		if w.load[from]-w.load[to] < 2 {
			return moved
		}
		p := head[from]
		head[from] = next[p]
		w.unassign(p)
		w.assign(p, to)
		moved = true
		// Update the heaps. In least, the receiver's entry sinks and the donor gets a new one. In most, the
		// donor's entry sinks, or is removed if the donor has no partition of this topic left to give.
		least[0].key++
		least.down(0)
		least.push(entry{w.load[from], from})
		if head[from] == unassigned {
			most.pop()
		} else {
			most[0].key++
			most.down(0)
		}
	}
	return moved
}

// entry is a member in a heap.
type entry struct{ key, member int32 }

func (e entry) before(f entry) bool { return e.key < f.key || e.key == f.key && e.member < f.member }

// heap is a min-heap. A member may have several entries, of which only the one with its current
// load is valid.
type heap []entry

// byLoad returns a heap of members, keyed by sign times their load.
func (w *workspace) byLoad(members []int32, sign int32) heap {
	h := make(heap, len(members))
	for i, m := range members {
		h[i] = entry{sign * w.load[m], m}
	}
	for i := len(h)/2 - 1; i >= 0; i-- {
		h.down(i)
	}
	return h
}

// down moves the entry at i towards the leaves until the heap is in order.
func (h heap) down(i int) {
	for {
		least := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(h); child++ {
			if h[child].before(h[least]) {
				least = child
			}
		}
		if least == i {
			return
		}
		h[i], h[least] = h[least], h[i]
		i = least
	}
}

func (h *heap) push(e entry) {
	*h = append(*h, e)
	for i := len(*h) - 1; i > 0; {
		parent := (i - 1) / 2
		if !(*h)[i].before((*h)[parent]) {
			return
		}
		(*h)[i], (*h)[parent] = (*h)[parent], (*h)[i]
		i = parent
	}
}

func (h *heap) pop() {
	last := len(*h) - 1
	(*h)[0] = (*h)[last]
	*h = (*h)[:last]
	h.down(0)
}
