package replica

import (
	"math"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Acks is the acks field of a Produce request.
type Acks int16

const (
	AcksAll  Acks = -1 // the produce completes when it is committed
	AcksNone Acks = 0  // it completes when it is synced locally, but the producer is not told
	AcksOne  Acks = 1  // it completes when it is synced locally
)

// pendingProduce is a produced batch that waits for its acknowledgement.
type pendingProduce struct {
	ticket      Ticket        // the caller's id for the produce, returned in its Done
	base        record.Offset // the batch's base offset
	recordCount int32
	acksOne     bool // completes when synced locally (acks=1 or 0) rather than when committed
}

// next returns the offset after the batch.
func (p *pendingProduce) next() record.Offset { return p.base + record.Offset(p.recordCount) }

// Await registers ticket for records that were appended earlier at [base, next), such as
// a duplicate batch. It may complete in this call.
func (r *Replica) Await(base, next record.Offset, acks Acks, ticket Ticket, out *Output) {
	r.noteAcks(next, acks)
	acksAll := acks == AcksAll
	if (acksAll && next <= r.highWatermark) || (!acksAll && next <= r.synced) {
		out.Done = append(out.Done, Done{Ticket: ticket, Base: base})
		return
	}
	r.addPending(base, next, acksAll, ticket)
	r.checkInvariants()
}

// addPending inserts a pending produce in order of end offset.
func (r *Replica) addPending(base, next record.Offset, acksAll bool, ticket Ticket) {
	assert.That(next-base <= math.MaxInt32, "replica: batch has too many records")
	i := len(r.pending)
	for i > 0 && r.pending[i-1].next() > next {
		i--
	}
	r.hasSyncOnly = !acksAll || r.hasSyncOnly && len(r.pending) > 0
	r.pending = append(r.pending, pendingProduce{})
	copy(r.pending[i+1:], r.pending[i:])
	r.pending[i] = pendingProduce{ticket: ticket, base: base, recordCount: int32(next - base), acksOne: !acksAll}
}

// noteAcks raises acksOneEnd for a produce that ends at next.
func (r *Replica) noteAcks(next record.Offset, acks Acks) {
	if acks == AcksOne {
		r.acksOneEnd = max(r.acksOneEnd, next)
	}
}

// completePending acknowledges the pending produces whose records are committed or, for
// acks=1, synced. It stops scanning as soon as no later entry can complete.
func (r *Replica) completePending(out *Output) {
	// The slice is filtered in place. i is the next entry to examine, and the examined entries that still
	// wait are moved to r.pending[:kept].
	kept, i := 0, 0
	for ; i < len(r.pending); i++ {
		p := r.pending[i]
		next := p.next()
		if next <= r.highWatermark || (p.acksOne && next <= r.synced) {
			out.Done = append(out.Done, Done{Ticket: p.ticket, Base: p.base})
			continue
		}
		// This entry must wait. Later ones end no earlier, so they are not committed either, and can complete
		// only if they have acks=1 and are synced.
		if next > r.synced || !r.hasSyncOnly {
			break
		}
		r.pending[kept] = p
		kept++
	}
	if kept < i { // close the gap that the completed entries left
		moved := copy(r.pending[kept:], r.pending[i:])
		r.pending = r.pending[:kept+moved]
	}
	if len(r.pending) == 0 && cap(r.pending) == 1 { // as in popAppend, the partition is probably mostly idle
		r.pending = nil
	}
}

// failPending fails every pending produce that has records at or above from.
func (r *Replica) failPending(from record.Offset, err error, out *Output) {
	i := len(r.pending)
	for i > 0 && r.pending[i-1].next() > from {
		i--
	}
	for _, p := range r.pending[i:] {
		out.Done = append(out.Done, Done{Ticket: p.ticket, Base: -1, Err: err})
	}
	r.pending = r.pending[:i]
}

// failAwaitingCommit fails the pending produces with acks=all.
func (r *Replica) failAwaitingCommit(err error, out *Output) {
	kept := r.pending[:0]
	for _, p := range r.pending {
		if p.acksOne {
			kept = append(kept, p)
		} else {
			out.Done = append(out.Done, Done{Ticket: p.ticket, Base: -1, Err: err})
		}
	}
	r.pending = kept
}
