package model

import (
	"cmp"
	"slices"

	"github.com/anishathalye/porcupine"
)

// hint delays the calls of a log's operations so that the search tries them in log order:
// an append comes after the appends of lower slots, and after the reads that saw the log
// end at its first slot. Intervals only shrink, so a history that is legal with the hint is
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
