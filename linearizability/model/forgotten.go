package model

import (
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/anishathalye/porcupine"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// fading is a register that is also emptied by deletions of its topic. When who holds it
// hears of one is not known, so that each may do it at any time since it was called.
type fading struct {
	register
	faded int          // by so many
	since history.Time // when the last of those was called
}

// look is an operation on such a register.
type look struct {
	register
	ended history.Time
}

// fadingModel takes deletions in the order of their calls: whichever does it, an earlier
// one leaves more room.
func fadingModel(deletions []history.Time) porcupine.Model {
	m := committedModel()
	step := m.Step
	m.Init = func() any { return fading{register: register{offset: history.NoOffset}, since: beginning} }
	m.Step = func(state, input, _ any) (bool, any) {
		now, l := state.(fading), input.(look)
		if l.ended < now.since {
			return false, now
		}
		ok, next := step(now.register, l.register, nil)
		if !ok && l.token == 0 && l.offset == history.NoOffset && now.faded < len(deletions) && deletions[now.faded] <= l.ended {
			return true, fading{register{offset: history.NoOffset}, now.faded + 1, deletions[now.faded]}
		}
		return ok, fading{next.(register), now.faded, now.since}
	}
	m.DescribeState = func(state any) string {
		return fmt.Sprintf("committed %d, cleared by %d topic deletions", state.(fading).offset, state.(fading).faded)
	}
	describe := m.DescribeOperation
	m.DescribeOperation = func(input, _ any) string { return describe(input.(look).register, nil) }
	return m
}

const beginning = history.Time(math.MinInt64)

// Forgotten makes a window of all commits, fetches and deletions of one group in one
// partition, whose topic was to be deleted at the given instants, which ascend. What nobody has
// committed is fetched alike after every deletion, so that there are no clusters to cut
// such a history into.
//
// A commit of unknown outcome that nobody saw is taken not to have happened, and so is
// such a deletion if nobody fetched nothing since it was called.
func Forgotten(group string, p history.Partition, ops []*history.Operation, deletions []history.Time, limits Limits) *Window {
	w := &Window{Name: fmt.Sprintf("%s group %s", p, group), model: fadingModel(deletions), steps: limits.Steps}
	last := make(map[history.Value]history.Time) // return of a fetch, by token
	for _, o := range ops {
		if o.Kind == history.FetchCommitted && o.Outcome == history.OK {
			last[o.Token] = max(last[o.Token], o.Return)
		}
	}
	var all []porcupine.Operation
	for _, o := range ops {
		unknown, write := o.Outcome == history.Unknown, o.Kind != history.FetchCommitted
		r := register{id: o.ID, commit: write, token: o.Token, offset: o.Committed}
		if o.Kind == history.DeleteCommitted {
			r.token, r.offset = 0, history.NoOffset
		}
		seen, ok := last[r.token]
		if o.Outcome == history.Failed || unknown && (!write || !ok || seen < o.Call) {
			continue
		}
		ret := o.Return
		if unknown {
			ret = history.Never
		}
		all = append(all, operation(o, look{r, ret}, ret))
	}
	w.history, w.Left = thin(all, func(o porcupine.Operation) bool { return !o.Input.(look).commit }, limits.Concurrency)
	w.Whole = w.Left == 0
	for _, o := range w.history {
		w.IDs = append(w.IDs, o.Input.(look).id)
	}
	return w
}

// AccusedFetch is the fetch of an illegal window of Forgotten that no order explains,
// given what had been answered before.
func AccusedFetch(ops []*history.Operation, w *Window) *history.Operation {
	var fetches []porcupine.Operation
	for _, o := range w.history {
		if !o.Input.(look).commit {
			fetches = append(fetches, o)
		}
	}
	sort.SliceStable(fetches, func(i, j int) bool { return fetches[i].Return < fetches[j].Return })
	first := sort.Search(len(fetches), func(n int) bool { return w.asOf(fetches[n].Return).Check() == Illegal })
	id := fetches[min(first, len(fetches)-1)].Input.(look).id
	return ops[slices.IndexFunc(ops, func(o *history.Operation) bool { return o.ID == id })]
}

// asOf is the window as it was at an instant: what was answered later was not known yet.
func (w *Window) asOf(now int64) *Window {
	past := *w
	past.history = nil
	for _, o := range w.history {
		switch {
		case o.Call > now, o.Return > now && !o.Input.(look).commit:
			continue
		case o.Return > now:
			o.Return = int64(history.Never)
			l := o.Input.(look)
			l.ended = history.Never
			o.Input = l
		}
		past.history = append(past.history, o)
	}
	return &past
}
