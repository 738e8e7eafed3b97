package model

import (
	"fmt"
	"sort"

	"github.com/anishathalye/porcupine"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// This file prepares Porcupine's check of a partition's log start offset. The model's state is the
// log start offset that acknowledged deletions have set. In a history.Operation, Start is the log
// start offset in the response, and From is the fetch offset of a read.

// startOp is an operation of the model. A deletion raises the state to offset. Any other operation
// shows only that the state is at most offset, because the response may also reflect a deletion
// that was never acknowledged.
type startOp struct {
	id     int // history ID, or -1 for the final log
	offset history.Offset
	raises bool // the operation is a DeleteRecords
}

// startModel returns the model of a log start offset, which begins at 0 and never decreases.
func startModel() porcupine.Model {
	return porcupine.Model{
		Init: func() any { return history.Offset(0) },
		Step: func(state, input, _ any) (bool, any) {
			start, op := state.(history.Offset), input.(startOp)
			if op.raises {
				return start <= op.offset, op.offset
			}
			return start <= op.offset, start
		},
		DescribeOperation: func(input, _ any) string {
			if op := input.(startOp); op.raises {
				return fmt.Sprintf("delete below %d", op.offset)
			}
			return fmt.Sprintf("start <= %d", input.(startOp).offset)
		},
		DescribeState:             func(state any) string { return fmt.Sprintf("start %d", state) },
		DescribeOperationMetadata: func(m any) string { return fmt.Sprint(m) },
	}
}

// Start returns the windows that check one partition's log start offset. A window is a part of the history that
// Porcupine checks on its own. final is the log as it was read at the end of the run.
//
// The operations are divided among the windows by call time. Each window starts at offset 0 and ignores the deletions
// in earlier windows. That may hide a violation but cannot create one, since every step accepts a lower start offset.
func Start(p history.Partition, ops []*history.Operation, final *history.Log, limits Limits) []*Window {
	var all []porcupine.Operation
	for _, o := range ops {
		if o.Outcome != history.OK {
			continue
		}
		switch {
		case o.Kind == history.DeleteRecords:
			all = append(all, toPorcupine(o, startOp{id: o.ID, offset: o.Start, raises: true}, o.Return))
		case o.Kind == history.ListStart, o.Kind == history.Read && o.OutOfRange && o.Start != history.NoOffset:
			all = append(all, toPorcupine(o, startOp{id: o.ID, offset: o.Start}, o.Return))
		case o.Kind == history.Read && !o.OutOfRange:
			// A successful read shows that its fetch offset had not been deleted. The start offset
			// in its response, if there is one, may be a tighter bound.
			offset := o.From
			if o.Start != history.NoOffset {
				offset = min(offset, o.Start)
			}
			all = append(all, toPorcupine(o, startOp{id: o.ID, offset: offset}, o.Return))
		}
	}
	// Drop reads until at most limits.Concurrency of them overlap, to bound the search. All deletions are kept.
	isRead := func(o porcupine.Operation) bool { return !o.Input.(startOp).raises }
	all, dropped := limitConcurrency(all, isRead, limits.Concurrency)
	sort.SliceStable(all, func(i, j int) bool { return all[i].Call < all[j].Call })
	// The final log's start offset counts as a read that follows all other operations.
	all = append(all, porcupine.Operation{Input: startOp{id: -1, offset: final.Start}, Call: int64(never) - 1, Return: int64(never), Metadata: "the final log"})

	var windows []*Window
	for first := 0; first < len(all); first += limits.Operations {
		part := all[first:min(first+limits.Operations, len(all))]
		w := &Window{
			Name: fmt.Sprintf("start of %s window %d", p, len(windows)), Whole: len(part) == len(all) && dropped == 0,
			model: startModel(), history: part, maxSteps: limits.Steps,
		}
		if first == 0 {
			w.Left = dropped // Left counts the operations left out, and callers sum it over the windows
		}
		for _, o := range part {
			if id := o.Input.(startOp).id; id >= 0 {
				w.IDs = append(w.IDs, id)
			}
		}
		windows = append(windows, w)
	}
	return windows
}
