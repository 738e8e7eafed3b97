package partition

import (
	"errors"
	"log/slog"

	"github.com/pawlbroker/pawl/broker/producer"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// A follower removes records from its log in two ways. A truncation (job.Truncate) removes the tail that
// diverges from the leader's log. A reset (job.Reset) discards the whole log and restarts it, empty, at a
// given offset. While either job is outstanding, p.truncating is set and the follower does not fetch. In this
// file, resp is the leader's fetch response for the partition.
//
// p.ensureRare returns the fields that few partitions need, which it allocates on first use. One of them, startedIn,
// records that the leader of a tiered partition has told this follower where to start its empty log
// (remote_follower.go). It is cleared when the log is reset here or a job fails, so that the leader may do so again.

// truncate removes the records that diverge from the leader's log.
func (f *follower) truncate(p *Partition, resp *wire.FetchedPartition, at Moment, out *Out) {
	d := resp.Diverging
	end, losesCommitted, err := p.replica.Diverged(replica.Divergence{Epoch: d.Epoch, End: d.End})
	if err != nil {
		f.backOff(p, at)
		out.Lines = append(out.Lines, Line{Level: slog.LevelError, Text: "leader sent an invalid diverging epoch",
			Attrs: append(p.attrs(), slog.Int("leader", int(p.replica.Leader())), slog.String("err", err.Error()))})
		return
	}
	level, text := slog.LevelInfo, "truncating log that diverges from the leader"
	if losesCommitted {
		assert.Reached("partition: committed records truncated after unclean election")
		level, text = slog.LevelWarn, "truncating committed records after unclean leader election"
	}
	out.Lines = append(out.Lines, Line{Level: level, Text: text, Attrs: append(p.attrs(), slog.Int64("offset", int64(end)),
		slog.Int64("log_end", int64(p.replica.LogEnd())), slog.Int("epoch", int(p.replica.Epoch())))})
	f.table.Stats.Truncations++
	p.truncating = true
	// Compaction removes a key's older values in favor of a newer record. Finished passes have looked for such records
	// below the offset Reach, and a running pass does so below passLimit. Truncating one of them would lose the key
	// altogether, so reset the log and fetch all of it again. That is allowed only if the replica cannot be elected,
	// being in neither the ISR nor the ELR.
	if p.outsideISRAndELR && end < max(p.expectedCompaction().Reach, f.table.cleaner.passLimit(p)) {
		assert.Reached("partition: truncation below compacted records")
		p.ensureRare().startedIn = nil
		f.table.submit(p, job.Reset{Log: p.logID(), Start: resp.LogStart}, out)
		return
	}
	f.table.submit(p, job.Truncate{Log: p.logID(), End: end}, out)
}

// discardCorrupt handles a fetch response for a partition that is offline because its log is corrupt. It
// reports whether the fetch position has changed.
//
// The log is kept until the leader signals with OFFSET_OUT_OF_RANGE that the replica has left the ISR and
// ELR. A log that `pawl recover logs` has rebuilt may then be able to continue (resumeAsFollower). Any other
// is reset, once the leader has verified that its own log is intact (mayDiscard).
func (f *follower) discardCorrupt(p *Partition, resp *wire.FetchedPartition, out *Out) bool {
	if !errors.Is(resp.Err, storage.ErrOutOfRange) || !p.outsideISRAndELR {
		return false
	}
	if p.resumeAsFollower(resp, out) {
		return true
	}
	if !f.table.mayDiscard(p) {
		return false
	}
	assert.Reached("partition: corrupt log discarded")
	out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "discarding corrupt log to refetch it from the leader", Attrs: p.attrs()})
	f.reset(p, resp.LogStart, out)
	return true
}

// resetToBatch handles a leader whose log start offset is in the middle of a batch. A batch cannot be split,
// so the follower's empty log is reset to the batch's base offset. The response is kept, and appended after
// the reset.
func (f *follower) resetToBatch(p *Partition, resp *wire.FetchedPartition, out *Out) {
	assert.Reached("partition: log begins within a batch")
	p.ensureRare().fetchAfterReset = &deferredFetch{*resp, p.replica.Epoch()}
	f.reset(p, resp.Batches[0].BaseOffset(), out)
}

// deferredFetch is a fetch response that waits for a reset, with its leader epoch.
type deferredFetch struct {
	response wire.FetchedPartition
	epoch    record.LeaderEpoch
}

// appendDeferred appends the response that waited for a reset, if there is one. It is ignored unless the replica
// still follows in the same leader epoch and its empty log ends where the first batch begins.
func (f *follower) appendDeferred(deferred *deferredFetch, p *Partition, replicaOut *replica.Out, at Moment, out *Out) {
	r := &p.replica
	if deferred == nil || !r.Following() || r.Epoch() != deferred.epoch {
		return
	}
	if r.Empty() && r.LogEnd() == deferred.response.Batches[0].BaseOffset() {
		r.MarkMatched(deferred.response.HighWatermark, replicaOut)
		f.appendFetched(p, &deferred.response, at, out)
	}
}

// resetToLeaderStart discards a log that has nothing in common with the leader's.
func (f *follower) resetToLeaderStart(p *Partition, resp *wire.FetchedPartition, out *Out) {
	assert.Reached("partition: log reset to the leader's log start")
	out.Lines = append(out.Lines, Line{Level: slog.LevelInfo, Text: "log does not overlap the leader's; truncating fully",
		Attrs: append(p.attrs(), slog.Int64("offset", int64(resp.LogStart)), slog.Int64("log_end", int64(p.replica.LogEnd())))})
	f.table.Stats.Truncations++
	f.reset(p, resp.LogStart, out)
}

// reset empties the log and restarts it at start.
func (f *follower) reset(p *Partition, start record.Offset, out *Out) {
	p.replica.Reset()
	p.ensureRare().startedIn = nil
	p.truncating = true
	f.table.submit(p, job.Reset{Log: p.logID(), Start: start}, out)
}

// truncationDone takes the result of a job.Truncate or a job.Reset.
//
// A truncation may take two jobs. The first, with Replay 0, removes the records. If the producer state in
// memory cannot be rolled back that far, a second job reads the batches from which to rebuild it. The replica
// learns of the truncation only after the last job.
//
// The replica may also be a leader, which resets a log that contradicts the records in the object store.
// leaderResets.check begins such a reset if one is needed.
func (f *follower) truncationDone(id storage.LogID, res job.Result, at Moment, out *Out) {
	p := f.table.partition(id)
	stale := f.table.dirs[res.Dir].consumeStaleResult(id)
	if stale || p == nil { // the partition was dropped meanwhile
		return
	}
	before := p.observeState()
	deferred := p.ensureRare().fetchAfterReset
	p.ensureRare().fetchAfterReset = nil
	p.truncating = false
	truncateJob, isTruncate := res.Job.(job.Truncate)

	if res.Err != nil && truncateJob.Replay == 0 {
		f.truncationFailed(p, before, res.Err, at, out)
		return
	}

	// Submit the second job if it is needed.
	if isTruncate && truncateJob.Replay == 0 && !p.producers.CanTruncate(res.View.End()) {
		assert.Reached("partition: producers rebuilt from the log")
		p.view = res.View
		p.truncating = true
		committed := min(p.replica.HighWatermark(), res.View.End())
		f.table.submit(p, job.Truncate{Log: id, End: res.View.End(), Replay: producer.MaxCachedBatches, Committed: committed}, out)
		return
	}

	err := res.Err
	switch {
	case isTruncate && err == nil:
		err = f.rollBackProducers(p, truncateJob, res, at)
	case !isTruncate:
		// A reset leaves an empty log, which has no corruption, and only the producers of its snapshot.
		p.offlineErr = nil
		p.producers, _, err = decodeSnapshot([]byte(res.Job.(job.Reset).Snapshot), at.Now)
		p.ensureRare().corruption = nil
		p.ensureRare().falseAlarms = 0 // read failures that turned out not to be corruption
	}
	p.view = res.View
	var replicaOut replica.Out
	p.replica.Truncated(res.View.Start(), res.View.End(), epochsOf(res.View), &replicaOut)
	f.table.markChanged(p) // the next checkpoint must save the new producer state
	f.table.propagateHighWatermark(p)
	f.appendDeferred(deferred, p, &replicaOut, at, out)
	f.table.leaderResets.check(p, &replicaOut, at, out)
	f.table.applyReplicaOutput(p, before, &replicaOut, at, out)
	f.updatePosition(p, at, out)
	if err != nil { // the producer state could not be rebuilt
		f.table.takeOfflineForRecopy(p, err, at, out)
	}
}

// truncationFailed handles the failure of a reset, or of a truncation's first job, which leaves the log unchanged.
// The follower fetches again after a pause.
func (f *follower) truncationFailed(p *Partition, before observedState, err error, at Moment, out *Out) {
	var replicaOut replica.Out
	p.replica.TruncateFailed(at.Now.Add(followerBackoff), &replicaOut)
	p.replica.LogStartAdvanced(p.view.Start(), epochsOf(p.view)) // records may have been deleted meanwhile
	p.ensureRare().startedIn = nil
	if p.replica.Leading() {
		f.table.leaderResets.retryAt = at.Now.Add(followerBackoff)
	}
	f.table.leaderResets.check(p, &replicaOut, at, out)
	f.table.applyReplicaOutput(p, before, &replicaOut, at, out)
	f.updatePosition(p, at, out)

	if corrupt := p.corruption(); corrupt != nil && corrupt.stalled && errors.Is(err, storage.ErrUnread) {
		// The truncation needs to read a part of the log (ErrUnread) that repair has failed to restore. That part
		// includes the diverging records, which no other replica can supply.
		f.table.takeOfflineForRecopy(p, err, at, out)
	} else {
		f.table.readFailed(p, err, at, out)
	}
}

// rollBackProducers makes the producer state match the truncated log. After a first job it undoes the removed
// batches in memory. After a second it restores the stored snapshot and replays the batches that follow it.
func (f *follower) rollBackProducers(p *Partition, j job.Truncate, res job.Result, at Moment) error {
	if j.Replay == 0 {
		p.producers.Truncate(res.View.End())
		return nil
	}
	state, _, err := decodeSnapshot(res.Snapshot, at.Now)
	if err != nil {
		return err
	}
	replayProducers(&state, res.View, res.After, max(j.Committed, res.View.Start()), at.Now)
	p.producers = state
	return nil
}
