package replica

import (
	"math"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// pendingProduce is a produced batch that waits for its acknowledgement.
type pendingProduce struct {
	ticket  Ticket        // the caller's id for the produce, returned in its Done
	base    record.Offset // the batch's base offset
	records int32
	local   bool // completes when synced locally (acks=1) rather than when committed
}

// next returns the offset after the batch.
func (w *pendingProduce) next() record.Offset { return w.base + record.Offset(w.records) }

// Await registers ticket for records that were appended earlier at [base, next), such as
// a duplicate batch. If committed is set, the ticket completes when they are committed;
// otherwise when they are synced locally. It may complete in this call.
func (r *Replica) Await(base, next record.Offset, committed bool, ticket Ticket, out *Out) {
	if committed && next <= r.highWatermark || !committed && next <= r.synced {
		out.Done = append(out.Done, Done{Ticket: ticket, Base: base})
		return
	}
	r.addPending(base, next, committed, ticket)
	r.check()
}

// addPending inserts a pending produce in order of end offset.
func (r *Replica) addPending(base, next record.Offset, committed bool, ticket Ticket) {
	assert.That(next-base <= math.MaxInt32, "replica: batch has too many records")
	i := len(r.pending)
	for i > 0 && r.pending[i-1].next() > next {
		i--
	}
	r.pending = append(r.pending, pendingProduce{})
	copy(r.pending[i+1:], r.pending[i:])
	r.pending[i] = pendingProduce{ticket, base, int32(next - base), !committed}
	if !committed {
		r.pendingLocal++
	}
}

// completePending acknowledges the pending produces whose records are committed or, for
// acks=1, synced. It stops scanning as soon as no later entry can complete.
func (r *Replica) completePending(out *Out) {
	// The slice is filtered in place. i is the next entry to examine, and the examined entries that still
	// wait are moved to r.pending[:left].
	left, i := 0, 0
	for ; i < len(r.pending); i++ {
		w := r.pending[i]
		next := w.next()
		switch {
		case next <= r.highWatermark, w.local && next <= r.synced:
			out.Done = append(out.Done, Done{Ticket: w.ticket, Base: w.base})
			if w.local {
				r.pendingLocal--
			}
			continue
		// This entry must wait. Later ones end no earlier, so they are not committed either, and could
		// complete only if they have acks=1 and are synced. If none can, go on to the break below.
		case next > r.synced || r.pendingLocal == 0:
		default: // a later entry may have acks=1
			r.pending[left] = w
			left++
			continue
		}
		break
	}
	if left < i { // close the gap that the completed entries left
		r.pending = r.pending[:left+copy(r.pending[left:], r.pending[i:])]
	}
}

// failPending fails every pending produce that has records at or above from.
func (r *Replica) failPending(from record.Offset, err error, out *Out) {
	i := len(r.pending)
	for i > 0 && r.pending[i-1].next() > from {
		i--
	}
	for _, w := range r.pending[i:] {
		out.Done = append(out.Done, Done{Ticket: w.ticket, Base: -1, Err: err})
		if w.local {
			r.pendingLocal--
		}
	}
	r.pending = r.pending[:i]
}

// failAwaitingCommit fails the pending produces with acks=all.
func (r *Replica) failAwaitingCommit(err error, out *Out) {
	kept := r.pending[:0]
	for _, w := range r.pending {
		if w.local {
			kept = append(kept, w)
		} else {
			out.Done = append(out.Done, Done{Ticket: w.ticket, Base: -1, Err: err})
		}
	}
	r.pending = kept
}
