package model

import (
	"cmp"
	"slices"

	"github.com/anishathalye/porcupine"
)

// This file speeds up Porcupine's search of a log's history. The model of a log is its length, and each
// operation is a logStep: either an append that grows the length, or a read that shows the length to be
// exactly, at least or at most some value.
//
// The final log already suggests an order: by length, with the reads of each length before the append that
// extends it. Porcupine cannot be given an order, but it tries operations in the order of their calls. So
// the calls are delayed until they are in the suggested order, as far as the returns allow.

// delayCallsToLogOrder returns a copy of ops in the suggested order, with delayed calls. Delaying a call only removes
// possible orders, so if the copy is legal, ops is legal too. The converse does not hold.
func delayCallsToLogOrder(ops []porcupine.Operation) []porcupine.Operation {
	order := slices.Clone(ops)
	slices.SortStableFunc(order, func(a, b porcupine.Operation) int {
		s, t := a.Input.(logStep), b.Input.(logStep)
		return cmp.Compare(s.sortKey(), t.sortKey())
	})
	// Replace each time with its rank among all times, multiplied by spacing. This leaves room
	// between two ranks to give every operation its own call time.
	var times []int64
	for _, o := range order {
		times = append(times, o.Call, o.Return)
	}
	slices.Sort(times)
	times = slices.Compact(times)
	spacing := int64(len(order) + 1)
	rescale := func(t int64) int64 {
		i, _ := slices.BinarySearch(times, t)
		return int64(i) * spacing
	}
	// Delay each call to the latest call among the operations before it, but not beyond its own return. Two
	// kinds of read have no fixed place in the order. A lengthAtLeast read may belong later, so its call
	// delays no other. A lengthAtMost read may belong earlier, so its call is not delayed.
	latest := int64(0)
	for i := range order {
		o := &order[i]
		call, ret := rescale(o.Call), rescale(o.Return)
		if o.Input.(logStep).kind != lengthAtLeast {
			latest = max(latest, call)
		}
		if o.Input.(logStep).kind != lengthAtMost {
			call = max(call, min(latest, ret))
		}
		// Adding i keeps calls of equal rank in the likely order. A return takes the last instant
		// of its rank, so it still follows all calls of that rank.
		o.Call, o.Return = call+int64(i), ret+spacing-1
	}
	return order
}

// sortKey orders steps by the length of the log that they find. A read of length n gets 2n, and the
// append that extends the log from n gets 2n+1, so that it follows those reads.
func (s logStep) sortKey() int {
	if s.kind == lengthGrows {
		return 2*s.from + 1
	}
	return 2 * s.to
}
