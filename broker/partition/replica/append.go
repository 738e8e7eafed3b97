package replica

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// pendingAppend is an append of [base, next) that was submitted to the disk and whose
// result has not arrived.
type pendingAppend struct {
	base     record.Offset
	next     record.Offset
	willFail bool // an append was rejected while this one was in flight, so this one will be too
}

// Produce assigns offsets to a client's batch, in place, and returns its base offset. The caller must submit
// the batches to the disk at once and in order, and report each result with AppendSynced or AppendFailed.
//
// ticket is the caller's id for this produce. Unless Produce returns an error, it comes back in exactly one
// entry of Output.Done.
func (r *Replica) Produce(b record.Batch, acks Acks, ticket Ticket) (record.Offset, error) {
	return r.ProduceBatches([]record.Batch{b}, acks, ticket)
}

// ProduceBatches is Produce for one or more batches that form one append.
func (r *Replica) ProduceBatches(batches []record.Batch, acks Acks, ticket Ticket) (record.Offset, error) {
	if !r.IsActiveLeader() {
		return 0, ErrNotLeader
	}
	base, next := r.logEnd, r.logEnd
	for _, b := range batches {
		b.Assign(next, r.leaderEpoch)
		next = b.NextOffset()
	}
	r.beginAppend(batches[0], next)
	r.noteAcks(r.logEnd, acks)
	r.addPending(base, r.logEnd, acks == AcksAll, ticket)
	r.checkInvariants()
	return base, nil
}

// beginAppend records an in-flight append that starts with the batch first and moves the
// log end offset to next.
func (r *Replica) beginAppend(first record.Batch, next record.Offset) {
	r.recordEpoch(first)
	r.appends = append(r.appends, pendingAppend{base: r.logEnd, next: next})
	r.logEnd = next
}

// recordEpoch adds an entry to the epoch cache if b is the first batch of its epoch.
func (r *Replica) recordEpoch(b record.Batch) {
	if n := len(r.epochs); n == 0 || r.epochs[n-1].Epoch < b.LeaderEpoch() {
		r.epochs = append(r.epochs, EpochStart{Epoch: b.LeaderEpoch(), Start: b.BaseOffset()})
	}
}

// AppendFetched accepts the batches that the leader returned for a fetch from the log end
// offset. The caller must submit them to the disk at once as one append, and report the
// result with AppendSynced or AppendFailed. If the batches do not continue the log, AppendFetched returns
// an error and changes nothing.
func (r *Replica) AppendFetched(batches []record.Batch) error {
	assert.That(r.role == following && !r.truncating && len(batches) > 0, "replica: fetched batches for a replica that is not fetching")
	end, epoch := r.logEnd, r.lastEpoch()
	for _, b := range batches {
		batchEpoch := b.LeaderEpoch()
		if b.BaseOffset() != end {
			return fmt.Errorf("batch at offset %d, want %d", b.BaseOffset(), end)
		}
		if batchEpoch < epoch || batchEpoch > r.leaderEpoch {
			return fmt.Errorf("batch at offset %d of leader epoch %d, want %d to %d", end, batchEpoch, epoch, r.leaderEpoch)
		}
		end, epoch = b.NextOffset(), batchEpoch
	}
	r.beginAppend(batches[0], end)
	for _, b := range batches[1:] {
		r.recordEpoch(b)
	}
	r.holdFetchAfterReset()
	r.checkInvariants()
	return nil
}

// MakeVisible makes the in-flight append that ends at next, and all earlier ones, visible to
// followers. The caller guarantees that they are readable and will not be rejected. They
// are not synced yet, so they do not advance the high watermark.
//
// A crash can lose records that followers have already fetched. After a restart the
// broker must therefore not lead in the same leader epoch: it would write different
// records at those offsets.
func (r *Replica) MakeVisible(next record.Offset) {
	found := false
	for _, inFlight := range r.appends {
		if inFlight.willFail || inFlight.next > next {
			continue // not part of the log, or later in it
		}
		found = inFlight.next == next
		r.visible = max(r.visible, inFlight.next)
	}
	assert.That(found, "replica: append visible to followers is not in flight or will be rejected")
	r.checkInvariants()
}

// AppendSynced reports that the oldest in-flight append is synced.
func (r *Replica) AppendSynced(now clock.Instant, out *Output) {
	assert.That(len(r.appends) > 0 && !r.appends[0].willFail, "replica: synced append was not in flight")
	if r.leaderState != nil {
		// Followers that have reached the old synced offset were caught up until this moment.
		r.leaderState.markCaughtUp(r.synced, now)
	}
	r.synced = r.appends[0].next
	r.visible = max(r.visible, r.synced)
	r.popAppend()
	if f := r.followerState; f != nil && f.awaitsSync && r.synced == r.logEnd {
		f.awaitsSync, f.pausedUntil = false, max(f.pausedUntil, now) // Wake then reports the end of the pause
	}
	r.advanceHighWatermark(out)
	r.checkInvariants()
}

// AppendFailed reports that the oldest in-flight append failed with err and left the log
// unchanged. The appends after it no longer continue the log and will be rejected too.
//
// AppendFailed returns the log end offset, rolled back to before those appends. The caller
// must discard any state derived from records at or above it. A follower does not fetch
// again before retryAt.
func (r *Replica) AppendFailed(err error, retryAt clock.Instant, out *Output) record.Offset {
	assert.That(len(r.appends) > 0, "replica: rejected append was not in flight")
	// Only the first failure rolls back. The appends that it marks are just removed when their results
	// arrive.
	if !r.appends[0].willFail {
		assert.Reached("replica: append rejected")
		for i := range r.appends {
			r.appends[i].willFail = true
		}
		assert.That(r.visible == r.synced, "replica: rejected append was already visible to followers")
		r.rollBackTo(r.synced)
		r.failPending(r.logEnd, err, out)
		r.Pause(retryAt)
		if r.followerState != nil {
			r.followerState.awaitsSync = false
		}
	}
	r.popAppend()
	r.checkInvariants()
	return r.logEnd
}

// rollBackTo lowers the log end offset to end and drops the epochs that start at or above
// it.
func (r *Replica) rollBackTo(end record.Offset) {
	r.logEnd, r.acksOneEnd = end, min(r.acksOneEnd, end)
	for n := len(r.epochs); n > 0 && r.epochs[n-1].Start >= end; n-- {
		r.epochs = r.epochs[:n-1]
	}
	if r.role == leading {
		r.epochStartOffset = min(r.epochStartOffset, end)
	}
}

// popAppend removes the oldest in-flight append, reusing the queue's memory.
func (r *Replica) popAppend() {
	copy(r.appends, r.appends[1:])
	r.appends = r.appends[:len(r.appends)-1]
	if cap(r.appends) == 1 { // appends never overlapped, so the partition is probably mostly idle
		r.appends = nil
	}
}

// advanceHighWatermark raises the high watermark as far as the role allows, and completes
// the pending produces that are now satisfied.
func (r *Replica) advanceHighWatermark(out *Output) {
	committed := r.highWatermark
	switch {
	case r.role == leading && r.truncating:
		// Synced records may be about to be truncated.
	case r.role == leading && r.leaderState == nil: // it has no followers
		committed = r.synced
	case r.role == leading && r.leaderState.quorum.inUse():
		committed = r.leaderState.quorumHighWatermark(r.synced, r.highWatermark)
	case r.role == leading:
		committed = r.leaderState.highWatermark(r.synced, r.highWatermark)
	case r.role == following && r.followerState.matched: // its log is a prefix of the leader's
		committed = min(r.followerState.leaderHW, r.synced)
	}
	if committed > r.highWatermark {
		r.highWatermark = committed
	}
	r.completePending(out)
}
