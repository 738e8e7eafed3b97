// Package model checks a history with Porcupine, a linearizability checker that
// searches for a legal order of the operations. It has the models (sequential
// specifications) of a partition log, a log start offset, a committed offset and
// a topic, and is independent of package anomaly.
//
// To keep the search short, it uses the final log, a partition's content as read
// after the run. That shows each append's offset, and which appends of unknown
// outcome took effect, so a log's state is only its length.
//
// The history is also split into windows, parts that are searched separately.
// A window has at most Limits.Operations operations, with at most
// Limits.Concurrency overlapping reads. Other reads are dropped, which cannot
// make a legal history illegal. A search that exceeds Limits.Steps is Unknown;
// there is no timeout.
//
// Source: Athalye, Porcupine; after Wing and Gong 1993 and Lowe 2017.
package model

import (
	"fmt"
	"io"
	"math"
	"slices"
	"sort"

	"github.com/anishathalye/porcupine"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// Limits bounds a search.
type Limits struct {
	Operations  int // per window
	Concurrency int // overlapping reads per window
	Steps       int // model steps after which a window's verdict is Unknown
}

// DefaultLimits returns limits under which a window takes milliseconds to check.
func DefaultLimits() Limits { return Limits{Operations: 1000, Concurrency: 10, Steps: 1 << 20} }

// Verdict is the result of searching a window.
type Verdict uint8

// The verdicts.
const (
	Legal Verdict = iota
	Illegal
	Unknown // the search exceeded Limits.Steps
)

// String returns "legal", "illegal" or "unknown".
func (v Verdict) String() string { return [...]string{"legal", "illegal", "unknown"}[v] }

// Window is a part of a history that can be checked on its own: if the history is linearizable, so
// is the window. The converse holds only if Whole is set. A window concerns one object: a log, a
// log start offset, a committed offset or a topic.
type Window struct {
	Name    string
	IDs     []int // Operation.ID of each operation, in the order of the history field
	Left    int   // number of operations dropped to limit concurrency
	Whole   bool  // the window holds every operation on its object
	model   porcupine.Model
	history []porcupine.Operation
	// inLogOrder is a reordered copy of history whose calls are delayed, so that the search tries the
	// order of the final log first. Only the windows of Log have one, so its inputs are logSteps.
	inLogOrder []porcupine.Operation
	maxSteps   int // Limits.Steps
}

// Check searches for a linearization of the window. It first searches inLogOrder, which is faster. The
// delayed calls rule out some legal orders, so a failure there proves nothing, and the search is
// repeated with the real times.
func (w *Window) Check() Verdict {
	if w.inLogOrder != nil {
		m, _ := withStepLimit(w.model, w.maxSteps)
		if porcupine.CheckOperations(m, w.inLogOrder) {
			return Legal
		}
	}
	m, exceeded := withStepLimit(w.model, w.maxSteps)
	switch {
	case porcupine.CheckOperations(m, w.history):
		return Legal
	case *exceeded:
		return Unknown
	}
	return Illegal
}

// Order returns the operation IDs of the longest linearization found, which is complete if the
// window is legal. It returns nil if the window is empty or has an operation without an ID. The
// last window that the function Start returns has one: the read of the final log's start offset,
// which no client called.
func (w *Window) Order() []int {
	if len(w.IDs) != len(w.history) || len(w.IDs) == 0 {
		return nil
	}
	// As in Check, use the result for inLogOrder only if it orders every operation.
	if order := w.longestLinearization(w.inLogOrder); len(order) == len(w.IDs) {
		for i, index := range order {
			order[i] = w.inLogOrder[index].Input.(logStep).id
		}
		return order
	}
	order := w.longestLinearization(w.history)
	for i, index := range order {
		order[i] = w.IDs[index]
	}
	return order
}

// longestLinearization returns the longest partial linearization, as indexes in history.
func (w *Window) longestLinearization(history []porcupine.Operation) (longest []int) {
	if history == nil {
		return nil
	}
	m, _ := withStepLimit(w.model, w.maxSteps)
	_, info := porcupine.CheckOperationsVerbose(m, history, 0)
	// The models do not partition a history, so index 0 has all results. They come in no fixed
	// order, so ties are broken to keep the choice deterministic.
	for _, order := range info.PartialLinearizations()[0] {
		if len(order) > len(longest) || len(order) == len(longest) && slices.Compare(order, longest) < 0 {
			longest = order
		}
	}
	return longest
}

// Visualize writes an HTML page that shows the window and its longest partial
// linearizations.
func (w *Window) Visualize(out io.Writer) error {
	m, _ := withStepLimit(w.model, w.maxSteps)
	_, info := porcupine.CheckOperationsVerbose(m, w.history, 0)
	// Rendering replays steps, so it gets the unbounded model.
	if err := porcupine.Visualize(w.model, info, out); err != nil {
		return fmt.Errorf("visualize %s: %w", w.Name, err)
	}
	return nil
}

// withStepLimit returns a copy of m that rejects every step after the first limit steps, and a flag that
// is set when that happens. The search then fails quickly. The copy counts steps, so it serves only
// one search.
func withStepLimit(m porcupine.Model, limit int) (porcupine.Model, *bool) {
	exceeded := new(bool)
	steps := 0
	inner := m.Step
	m.Step = func(state, input, output any) (bool, any) {
		steps++
		if steps > limit {
			*exceeded = true
			return false, state
		}
		return inner(state, input, output)
	}
	return m, exceeded
}

// limitConcurrency drops reads until at most limit of them overlap at any time. It keeps
// all other operations, and the order of ops.
func limitConcurrency(ops []porcupine.Operation, isRead func(porcupine.Operation) bool, limit int) (kept []porcupine.Operation, dropped int) {
	byCall := make([]int, len(ops))
	for i := range byCall {
		byCall[i] = i
	}
	sort.SliceStable(byCall, func(i, j int) bool { return ops[byCall[i]].Call < ops[byCall[j]].Call })
	var open []int64 // return times of the kept reads that are in progress
	drop := make([]bool, len(ops))
	for _, i := range byCall {
		if !isRead(ops[i]) {
			continue
		}
		stillOpen := open[:0]
		for _, ret := range open {
			if ret >= ops[i].Call {
				stillOpen = append(stillOpen, ret)
			}
		}
		open = stillOpen
		if len(open) >= limit {
			drop[i] = true
			dropped++
			continue
		}
		open = append(open, ops[i].Return)
	}
	for i, o := range ops {
		if !drop[i] {
			kept = append(kept, o)
		}
	}
	return kept, dropped
}

// toPorcupine converts o to a Porcupine operation that must take effect by deadline.
func toPorcupine(o *history.Operation, input any, deadline history.Time) porcupine.Operation {
	return porcupine.Operation{
		ClientId: int(o.Client), Input: input, Call: int64(o.Call), Return: int64(deadline), Metadata: o.String(),
	}
}

// never is later than every call and return in a history.
const never = history.Time(math.MaxInt64)
