package transaction

import (
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
)

// timeouts holds the deadlines of pending operations, such as requests to other nodes. Each operation ends exactly
// once: either its result arrives and cancels the timeout, or Wake expires it. The zero value is empty.
type timeouts struct {
	lastID  uint64
	pending map[uint64]timeout
	next    clock.Instant // no later than any deadline
}

type timeout struct {
	deadline clock.Instant
	expire   func()
}

// startTimeout makes Wake call expire at the deadline. The returned function cancels that. It reports false if the
// timeout has already expired or been canceled.
func (t *timeouts) startTimeout(deadline clock.Instant, expire func()) (stop func() bool) {
	if t.pending == nil {
		t.pending = map[uint64]timeout{}
	}
	t.lastID++
	id := t.lastID
	t.next = min(t.NextWake(), deadline)
	t.pending[id] = timeout{deadline, expire}
	return func() bool {
		_, pending := t.pending[id]
		delete(t.pending, id)
		return pending
	}
}

// NextWake returns when Wake is due, or clock.Never.
func (t *timeouts) NextWake() clock.Instant {
	if len(t.pending) == 0 {
		return clock.Never
	}
	return t.next
}

// Wake ends the operations that are overdue.
func (t *timeouts) Wake(now clock.Instant) {
	if now < t.NextWake() {
		return
	}
	t.next = clock.Never
	for _, id := range slices.Sorted(maps.Keys(t.pending)) {
		op, ok := t.pending[id]
		if !ok {
			continue // canceled by an earlier callback
		}
		if op.deadline <= now {
			delete(t.pending, id)
			op.expire()
		} else {
			t.next = min(t.next, op.deadline)
		}
	}
}
