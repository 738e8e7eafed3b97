package model

import (
	"cmp"
	"slices"

	"github.com/anishathalye/porcupine"
)

// hint returns a copy of a log's operations, whose inputs are logSteps, with delayed call times.
// Porcupine tries operations in the order of their calls, so its search then tries the likely order
// first: the order of the final log. An append comes after the appends of earlier records, and
// after the reads that saw the log end just before it.
//
// The intervals between call and return only shrink, so a history that is legal with the delayed
// calls is legal without them.
func hint(ops []porcupine.Operation) []porcupine.Operation {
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
	// Delay each call to the latest call so far, but not beyond the operation's own return. A
	// lengthAtLeast read, which shows only a lower bound of the log's length, may take effect later
	// than its place in this order, so it delays no other operation. A lengthAtMost read, which
	// shows only an upper bound, may take effect earlier, so it is not delayed.
	latest := int64(0)
	for i := range order {
		o := &order[i]
		call, last := rescale(o.Call), rescale(o.Return)
		if o.Input.(logStep).kind != lengthAtLeast {
			latest = max(latest, call)
		}
		if o.Input.(logStep).kind != lengthAtMost {
			call = max(call, min(latest, last))
		}
		// Adding i keeps calls of equal rank in the likely order. A return takes the last instant
		// of its rank, so it still follows all calls of that rank.
		o.Call, o.Return = call+int64(i), last+spacing-1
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
