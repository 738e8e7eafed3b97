package schemas

import (
	"fmt"

	"github.com/anishathalye/porcupine"
)

// This file checks that the clients' calls to the schema registry are linearizable. It uses Porcupine to search for
// an order of the calls in which the model, a sequential registry (model.go), gives the same results.
//
// A call with an unknown outcome has the end time never. If it is a read, it is left out. If it is a write, it may
// take effect at any time after its start, or not at all. To express the latter, the history gets an extra operation
// after all completed calls, and whatever Porcupine orders after that is accepted without effect.

// maxSteps bounds the search. Unlike a timeout, it gives the same verdict on every machine.
const maxSteps = 100_000

// state is a node of the search.
type state struct {
	model
	depth int // the calls linearized so far
	// ended is set once the extra operation is linearized. The writes that remain are those that never took effect.
	ended bool
}

// search looks for a linearization, and remembers the call that has blocked its longest attempt.
type search struct {
	stepsLeft int
	depth     int    // the number of calls that the longest attempt has linearized
	blocked   *Call  // the next call of that attempt, whose result the model does not give
	blockedBy Result // what the model returns instead
}

// Check reports a violation if the history is not linearizable. It returns false if the search has reached its limit
// without a verdict.
func (h *History) Check() (decided bool) { return h.checkWithin(maxSteps) }

func (h *History) checkWithin(steps int) (decided bool) {
	end := h.position + 1
	operations := []porcupine.Operation{{Call: end, Return: end}} // the extra operation, which has no Input
	for _, c := range h.calls {
		if c.end != never || c.op.IsWrite() {
			operations = append(operations, porcupine.Operation{Input: c, Call: c.start, Return: c.end})
		}
	}
	s := search{stepsLeft: steps}
	legal := porcupine.CheckOperations(porcupine.Model{
		Init:  func() any { return state{} },
		Step:  func(from, input, _ any) (bool, any) { return s.step(from.(state), input) },
		Equal: func(a, b any) bool { return a.(state).equal(b.(state).model) },
		Hash:  func(s any) uint64 { return s.(state).hash() },
	}, operations)
	switch {
	case legal:
	case s.stepsLeft < 0:
		return false
	default:
		h.Violate(CheckLinearizable, "%s", s.describe(len(operations)-1))
	}
	return true
}

// step linearizes a *Call, or the end of the history if input is nil.
func (s *search) step(from state, input any) (bool, state) {
	s.stepsLeft--
	if s.stepsLeft < 0 {
		return false, from
	}
	c, isCall := input.(*Call)
	if !isCall || from.ended {
		return true, state{ended: true}
	}
	next, result := from.apply(c.op)
	to := state{model: next, depth: from.depth + 1}
	if c.end == never {
		// A write with an unknown outcome that changes nothing here can as well come after the end. Rejecting it
		// prunes most of the search.
		return !next.equal(from.model), to
	}
	if result.equal(c.result) {
		return true, to
	}
	// For the report, keep the mismatch after the longest legal prefix, and among those the call that returned first.
	if s.blocked == nil || from.depth > s.depth || from.depth == s.depth && c.end < s.blocked.end {
		s.depth, s.blocked, s.blockedBy = from.depth, c, result
	}
	return false, from
}

func (s *search) describe(calls int) string {
	return fmt.Sprintf("at most %d of %d calls have a legal order; then %s returns %s, and the model %s",
		s.depth, calls, s.blocked.op, s.blocked.result, s.blockedBy)
}
