package assignor

import (
	"cmp"
	"slices"
)

// passes is how often all topics are looked at at most. Where subscriptions overlap in
// chains, one topic's balance is undone by the next one's; each pass about halves what is
// left of that.
const passes = 16

// balance is for members that subscribe to different topics. First whatever nobody has
// goes to the subscriber with the least, the topics with few subscribers first. Then each
// topic's partitions move from the subscribers with the most to those with the least, as
// long as that makes a difference, until no topic has any that should.
//
// A pass costs O((subscriptions + partitions) log members).
func (w *work) balance() {
	subscribers := w.subscribers()
	order := w.order(subscribers)
	for _, t := range order {
		w.handOut(t, subscribers[t])
	}
	head, next := make([]int32, len(w.Members)), make([]int32, len(w.owner))
	for range passes {
		moved := false
		for _, t := range order {
			moved = w.even(t, subscribers[t], head, next) || moved
		}
		if !moved {
			return
		}
	}
}

// subscribers are the members that subscribe to each topic.
func (w *work) subscribers() [][]int32 {
	lists := make([][]int32, len(w.Topics))
	for m := range w.Members {
		for _, t := range w.Members[m].Topics {
			lists[t] = append(lists[t], int32(m))
		}
	}
	return lists
}

// order is that of the topics somebody subscribes to: those first that have most
// partitions for each subscriber.
func (w *work) order(subscribers [][]int32) []int32 {
	var order []int32
	for t := range w.Topics {
		if len(subscribers[t]) > 0 {
			order = append(order, int32(t))
		}
	}
	slices.SortStableFunc(order, func(a, b int32) int {
		na, nb := int64(len(subscribers[a])), int64(len(subscribers[b]))
		pa, pb := int64(w.Topics[a].Partitions), int64(w.Topics[b].Partitions)
		return cmp.Or(cmp.Compare(pb*na, pa*nb), cmp.Compare(na, nb))
	})
	return order
}

// handOut gives what nobody has of a topic to the subscribers with the least.
func (w *work) handOut(t int32, subscribers []int32) {
	var least heap
	for p := w.first[t]; p < w.first[t+1]; p++ {
		if w.owner[p] != nobody {
			continue
		}
		if least == nil {
			least = w.byLoad(subscribers, 1)
		}
		m := least[0].member
		w.give(p, m)
		least[0].key++
		least.down(0)
	}
}

// even moves partitions of one topic until none of its subscribers that has any of them
// has two partitions more than another subscriber. head and next are room to work in: the
// partitions of the topic that each member has, as lists.
func (w *work) even(t int32, subscribers, head, next []int32) (moved bool) {
	low, high := w.load[subscribers[0]], w.load[subscribers[0]]
	for _, m := range subscribers {
		low, high = min(low, w.load[m]), max(high, w.load[m])
		head[m] = nobody
	}
	if high-low < 2 {
		return false
	}
	var owners []int32
	for p := w.first[t+1] - 1; p >= w.first[t]; p-- {
		m := w.owner[p]
		if head[m] == nobody {
			owners = append(owners, m)
		}
		next[p], head[m] = head[m], p
	}
	least, most := w.byLoad(subscribers, 1), w.byLoad(owners, -1)
	for len(most) > 0 {
		if most[0].key != -w.load[most[0].member] {
			most.pop() // as it was before it lost one
			continue
		}
		for least[0].key != w.load[least[0].member] {
			least.pop() // as it was before it lost one
		}
		from, to := most[0].member, least[0].member
		if w.load[from]-w.load[to] < 2 {
			return moved
		}
		p := head[from]
		head[from] = next[p]
		w.take(p)
		w.give(p, to)
		moved = true
		least[0].key++
		least.down(0)
		least.push(entry{w.load[from], from})
		if head[from] == nobody {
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

// heap has the smallest entry first. A member may be in it several times: only the entry
// with its present load counts.
type heap []entry

// byLoad is a heap of members by sign times their load.
func (w *work) byLoad(members []int32, sign int32) heap {
	h := make(heap, len(members))
	for i, m := range members {
		h[i] = entry{sign * w.load[m], m}
	}
	for i := len(h)/2 - 1; i >= 0; i-- {
		h.down(i)
	}
	return h
}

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
