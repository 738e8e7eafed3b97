// Package schemas checks the history of the schema registry's clients against a sequential model, with Porcupine.
// The model shares no code with the registry, and decides compatibility by its own rules.
package schemas

import (
	"math"
	"slices"

	"github.com/pawlbroker/pawl/internal/assert"
)

// The names of the checks.
const (
	CheckLinearizable = "the schema registry is linearizable"
	CheckOneMeaning   = "a schema id has one meaning"
	CheckAvailable    = "the schema registry is available"

	CheckInvalidRejected = "records that do not match their schema are rejected"
	CheckValidAccepted   = "records that match their schema are not rejected as invalid"
)

// never is the return time of a call that may still take effect.
const never = math.MaxInt64

// Call is an operation in a History.
type Call struct {
	op     Operation
	result Result
	// start and end are positions in the order of all starts and ends.
	start, end int64
}

// History records the calls of all clients.
type History struct {
	// Violate reports a violation.
	Violate func(check, format string, args ...any)

	calls    []*Call
	position int64             // counts the starts and ends of calls
	meanings map[int32]Content // the schema that each id has stood for in the results so far
}

// Begin records the start of a call. Its outcome is unknown until Complete or Discard.
func (h *History) Begin(op Operation) *Call {
	h.position++
	c := &Call{op: op, start: h.position, end: never}
	h.calls = append(h.calls, c)
	return c
}

// Discard removes a call that has failed without an effect.
func (h *History) Discard(c *Call) {
	h.calls = slices.DeleteFunc(h.calls, func(other *Call) bool { return other == c })
}

// Complete records the result of a call. It checks at once that a schema id always stands for the same schema, which
// holds even for a stale read.
func (h *History) Complete(c *Call, result Result) {
	h.position++
	c.result, c.end = result, h.position
	h.noteCoverage(c)
	if result.ID == 0 {
		return
	}
	if h.meanings == nil {
		h.meanings = map[int32]Content{}
	}
	if old, ok := h.meanings[result.ID]; ok && old != result.Content {
		h.Violate(CheckOneMeaning, "%s returns %s, but that id has meant %+v", c.op, result, old)
	}
	h.meanings[result.ID] = result.Content
}

// Unresolved counts the writes that are in progress or have an unknown outcome.
func (h *History) Unresolved() (n int) {
	for _, c := range h.calls {
		if c.end == never && c.op.IsWrite() {
			n++
		}
	}
	return n
}

// noteCoverage marks the coverage points of rare outcomes that the simulations must reach. It checks nothing.
func (h *History) noteCoverage(c *Call) {
	competes := func(other *Call) bool {
		return other.op.Kind == Register && other.op.Subject == c.op.Subject && other.op.Schema != c.op.Schema &&
			other.result.ID != 0 && other.end > c.start
	}
	_, idWasSeen := h.meanings[c.op.ID]
	switch code := c.result.Code; {
	case code == incompatible && slices.ContainsFunc(h.calls, competes):
		assert.Reached("checker: schema rejected during a concurrent registration")
	case code == referenced:
		assert.Reached("checker: deletion of a referenced schema rejected")
	case code == schemaNotFound && idWasSeen:
		assert.Reached("checker: retired schema id read")
	}
}
