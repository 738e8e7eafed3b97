// Package model provides Porcupine's sequential specifications of a partition
// log and a committed offset. They check bounded windows of a history
// independently of package anomaly.
//
// To keep the search short, the final log first resolves each append's offset
// and which indeterminate appends took effect. A log's state is then only its
// length. A window has at most Limits.Operations operations, with at most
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

// Limits bound a search.
type Limits struct {
	Operations  int // in a window
	Concurrency int // of operations that overlap in a window
	Steps       int // of the model, before a window's verdict is Unknown
}

// DefaultLimits are what is judged in milliseconds a window.
func DefaultLimits() Limits { return Limits{Operations: 1000, Concurrency: 10, Steps: 1 << 20} }

// Verdict is what a search says of a window.
type Verdict uint8

// The verdicts.
const (
	Legal Verdict = iota
	Illegal
	Unknown // the search went beyond its limit
)

// String is the verdict in a word.
func (v Verdict) String() string { return [...]string{"legal", "illegal", "unknown"}[v] }

// Window is a part of a history that can be judged by itself: if the history is
// legal, so is the window.
type Window struct {
	Name    string
	IDs     []int // of the history's operations in the window
	Left    int   // operations of the history that belong here and were left out
	Whole   bool  // nothing of the history is outside the window
	model   porcupine.Model
	history []porcupine.Operation
	hinted  []porcupine.Operation // the same, if it is known in which order to try them
	steps   int
}

// Check searches for an order of the window's operations that the model allows.
func (w *Window) Check() Verdict {
	if m, _ := bounded(w.model, w.steps); w.hinted != nil && porcupine.CheckOperations(m, w.hinted) {
		return Legal
	}
	m, exceeded := bounded(w.model, w.steps)
	switch {
	case porcupine.CheckOperations(m, w.history):
		return Legal
	case *exceeded:
		return Unknown
	}
	return Illegal
}

// Order is the longest order of operations that the model allows, by their IDs: if the
// window is legal, it has all of them. There is none if the window has operations that are
// not of the history.
func (w *Window) Order() []int {
	if len(w.IDs) != len(w.history) || len(w.IDs) == 0 {
		return nil
	}
	if order := w.longest(w.hinted); len(order) == len(w.IDs) {
		for i, place := range order {
			order[i] = w.hinted[place].Input.(step).id
		}
		return order
	}
	order := w.longest(w.history)
	for i, place := range order {
		order[i] = w.IDs[place]
	}
	return order
}

// longest is the longest order of operations that the model allows, by their places.
func (w *Window) longest(history []porcupine.Operation) (longest []int) {
	if history == nil {
		return nil
	}
	m, _ := bounded(w.model, w.steps)
	_, info := porcupine.CheckOperationsVerbose(m, history, 0)
	for _, order := range info.PartialLinearizations()[0] { // in any order
		if len(order) > len(longest) || len(order) == len(longest) && slices.Compare(order, longest) < 0 {
			longest = order
		}
	}
	return longest
}

// Visualize writes the window as a page of HTML, with the longest orders found.
func (w *Window) Visualize(out io.Writer) error {
	m, _ := bounded(w.model, w.steps)
	_, info := porcupine.CheckOperationsVerbose(m, w.history, 0)
	// The page replays steps, which must not count.
	if err := porcupine.Visualize(w.model, info, out); err != nil {
		return fmt.Errorf("visualize %s: %w", w.Name, err)
	}
	return nil
}

// bounded is m that refuses every step after the first limit ones.
func bounded(m porcupine.Model, limit int) (porcupine.Model, *bool) {
	exceeded, steps, step := new(bool), 0, m.Step
	m.Step = func(state, input, output any) (bool, any) {
		if steps++; steps > limit {
			*exceeded = true
			return false, state
		}
		return step(state, input, output)
	}
	return m, exceeded
}

// thin leaves out operations that look only, so that of those kept at most
// limit overlap at any time. It keeps the order of ops.
func thin(ops []porcupine.Operation, looks func(porcupine.Operation) bool, limit int) (kept []porcupine.Operation, left int) {
	byCall := make([]int, len(ops))
	for i := range byCall {
		byCall[i] = i
	}
	sort.SliceStable(byCall, func(i, j int) bool { return ops[byCall[i]].Call < ops[byCall[j]].Call })
	var open []int64 // returns of the kept ones that look
	drop := make([]bool, len(ops))
	for _, i := range byCall {
		if !looks(ops[i]) {
			continue
		}
		still := open[:0]
		for _, ret := range open {
			if ret >= ops[i].Call {
				still = append(still, ret)
			}
		}
		open = still
		if len(open) >= limit {
			drop[i] = true
			left++
			continue
		}
		open = append(open, ops[i].Return)
	}
	for i, o := range ops {
		if !drop[i] {
			kept = append(kept, o)
		}
	}
	return kept, left
}

func operation(o *history.Operation, input any, deadline history.Time) porcupine.Operation {
	return porcupine.Operation{
		ClientId: int(o.Client), Input: input, Call: int64(o.Call), Return: int64(deadline), Metadata: o.String(),
	}
}

// never is later than every call and return in a history.
const never = history.Time(math.MaxInt64)
