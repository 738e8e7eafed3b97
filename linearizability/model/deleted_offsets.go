package model

import (
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/anishathalye/porcupine"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// This file prepares Porcupine's check of a committed offset that deletions can clear. It extends the model
// in committed.go, a register that holds the offset and the unique token of the last commit. A cleared
// register holds NoOffset and token 0. There are two kinds of deletion:
//
//   - An offset deletion (OffsetDelete or DeleteGroups) is an ordinary operation. It is modelled as a commit
//     of the cleared value.
//   - A topic deletion reaches the group's coordinator after an unknown delay, so it may clear the offset
//     once, at any time after its call. It is not an operation of the model. Instead, when a fetch finds no
//     offset although the register has one, the model uses up a topic deletion to explain that.

// deletableState is the model's state: the register, and the topic deletions that have been used up.
type deletableState struct {
	register
	deletionsApplied int          // number of topic deletions that have cleared the offset
	lastDeletionCall history.Time // call time of the last of them
}

// deletableOp is a commit, a fetch or an offset deletion. It carries its return time, which the model
// compares with the call times of topic deletions.
type deletableOp struct {
	register
	returned history.Time
}

// deletableModel returns the model. deletions holds the call times of the topic deletions, in ascending
// order. The model always uses the earliest one that is left, because that rules out the fewest later steps.
func deletableModel(deletions []history.Time) porcupine.Model {
	m := committedModel()
	registerStep := m.Step
	m.Init = func() any {
		return deletableState{register: register{offset: history.NoOffset}, lastDeletionCall: minTime}
	}
	m.Step = func(state, input, _ any) (bool, any) {
		current, op := state.(deletableState), input.(deletableOp)
		// An operation that returned before a deletion was called cannot be ordered after it.
		if op.returned < current.lastDeletionCall {
			return false, current
		}
		ok, next := registerStep(current.register, op.register, nil)
		// The fetch found no offset although the register has one. The next unused topic deletion
		// explains that if it was called before the fetch returned.
		foundNothing := !ok && op.token == 0 && op.offset == history.NoOffset
		unused := deletions[current.deletionsApplied:]
		if foundNothing && len(unused) > 0 && unused[0] <= op.returned {
			return true, deletableState{register{offset: history.NoOffset}, current.deletionsApplied + 1, unused[0]}
		}
		return ok, deletableState{next.(register), current.deletionsApplied, current.lastDeletionCall}
	}
	m.DescribeState = func(state any) string {
		return fmt.Sprintf("committed %d, cleared by %d topic deletions", state.(deletableState).offset, state.(deletableState).deletionsApplied)
	}
	describe := m.DescribeOperation
	m.DescribeOperation = func(input, _ any) string { return describe(input.(deletableOp).register, nil) }
	return m
}

const minTime = history.Time(math.MinInt64)

// DeletableOffset returns the window for one group's committed offset in one partition, when deletions may have
// cleared it. ops holds the commits, fetches and offset deletions. deletions holds the call times of the
// topic deletions, in ascending order.
//
// A window is a part of a history that can be checked on its own. Committed makes several, by the commit that each fetch
// read. Here there is only one, because an empty fetch does not show which deletion it saw.
//
// A commit of unknown outcome that no fetch returned is assumed not to have happened. The same goes for an
// offset deletion of unknown outcome, if no fetch came back empty after its call.
func DeletableOffset(group string, p history.Partition, ops []*history.Operation, deletions []history.Time, limits Limits) *Window {
	w := &Window{Name: fmt.Sprintf("%s group %s", p, group), model: deletableModel(deletions), maxSteps: limits.Steps}
	lastFetched := make(map[history.Value]history.Time) // latest return of a fetch, by token
	for _, o := range ops {
		if o.Kind == history.FetchCommitted && o.Outcome == history.OK {
			lastFetched[o.Token] = max(lastFetched[o.Token], o.Return)
		}
	}
	var all []porcupine.Operation
	for _, o := range ops {
		unknown := o.Outcome == history.Unknown
		isWrite := o.Kind != history.FetchCommitted
		r := register{id: o.ID, isCommit: isWrite, token: o.Token, offset: o.Committed}
		if o.Kind == history.DeleteCommitted {
			r.token, r.offset = 0, history.NoOffset
		}
		// Skip an operation that failed. Skip one of unknown outcome too, unless it is a write
		// whose token some fetch returned after the write's call. For an offset deletion, that
		// token is 0.
		fetchedAt, ok := lastFetched[r.token]
		observed := isWrite && ok && fetchedAt >= o.Call
		if o.Outcome == history.Failed || unknown && !observed {
			continue
		}
		ret := o.Return
		if unknown {
			ret = history.Never
		}
		all = append(all, toPorcupine(o, deletableOp{r, ret}, ret))
	}
	// Only fetches may be dropped to limit concurrency. w.Left counts the dropped ones, and w.Whole says
	// that the window holds the whole history.
	isFetch := func(o porcupine.Operation) bool { return !o.Input.(deletableOp).isCommit }
	w.history, w.Left = limitConcurrency(all, isFetch, limits.Concurrency)
	w.Whole = w.Left == 0
	for _, o := range w.history {
		w.IDs = append(w.IDs, o.Input.(deletableOp).id)
	}
	return w
}

// FirstIllegalFetch returns the fetch that makes a window from DeletableOffset illegal: the one whose
// response ends the shortest illegal prefix.
func FirstIllegalFetch(ops []*history.Operation, w *Window) *history.Operation {
	var fetches []porcupine.Operation
	for _, o := range w.history {
		if !o.Input.(deletableOp).isCommit {
			fetches = append(fetches, o)
		}
	}
	sort.SliceStable(fetches, func(i, j int) bool { return fetches[i].Return < fetches[j].Return })
	// Once a prefix is illegal, so is every longer one, which allows a binary search. If no prefix
	// is found illegal, the last fetch is blamed.
	first := sort.Search(len(fetches), func(n int) bool { return w.offsetPrefix(fetches[n].Return).Check() == Illegal })
	id := fetches[min(first, len(fetches)-1)].Input.(deletableOp).id
	return ops[slices.IndexFunc(ops, func(o *history.Operation) bool { return o.ID == id })]
}

// offsetPrefix returns a window from DeletableOffset as it was at an instant. Fetches that were
// in progress are dropped, and writes in progress never return.
func (w *Window) offsetPrefix(now int64) *Window {
	prefix := *w
	prefix.history = nil
	for _, o := range w.history {
		switch {
		case o.Call > now, o.Return > now && !o.Input.(deletableOp).isCommit:
			continue
		case o.Return > now:
			o.Return = int64(history.Never)
			op := o.Input.(deletableOp)
			op.returned = history.Never
			o.Input = op
		}
		prefix.history = append(prefix.history, o)
	}
	return &prefix
}
