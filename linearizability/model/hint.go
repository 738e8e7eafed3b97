package model

import (
	"cmp"
	"slices"

	"github.com/anishathalye/porcupine"
)

// hint returns a copy of a log's operations with delayed call times, so that Porcupine's search
// tries the likely order first: the order of the final log. An append then comes after the
// appends of earlier records, and after the reads that saw the log end just before it.
//
// The intervals between call and return only shrink, so a history that is legal with the hint is
// legal without it.
func hint(ops []porcupine.Operation) []porcupine.Operation {
	order := slices.Clone(ops)
	slices.SortStableFunc(order, func(a, b porcupine.Operation) int {
		s, t := a.Input.(logStep), b.Input.(logStep)
		return cmp.Compare(s.sortKey(), t.sortKey())
	})
	// Replace times with their ranks, spaced widely enough to break ties.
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
	// lengthAtLeast read may take effect later than its place in this order, so it delays no
	// other operation. A lengthAtMost read may take effect earlier, so it is not delayed.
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
		o.Call, o.Return = call+int64(i), last+spacing-1
	}
	return order
}

// sortKey orders steps by length. Reads of a length come before the append that extends it.
func (s logStep) sortKey() int {
	if s.kind == lengthGrows {
		return 2*s.from + 1
	}
	return 2 * s.to
}
