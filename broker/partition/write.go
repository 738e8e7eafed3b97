package partition

import (
	"errors"

	"github.com/pawlbroker/pawl/broker/internal/disk/cleanup"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/producer"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// partitionWriter submits appends to the disk and handles their results.
//
// An append has a final result when its batches are synced or have failed (appendDone). On a leader with
// followers it may first have an early result, when the batches are readable (appendVisible), so that
// followers can fetch them during the sync.
//
// On a leader, each append has a waiter, which is acknowledged when the batch is synced or committed. The
// replica decides when that is. It knows the waiter only by its ticket, an index into waiters.
//
// A partition's p.replica counts an append as soon as it is accepted. p.view, the readable snapshot of its log, includes
// the append only after a result. p.rare holds the fields that few partitions need, and is nil until p.ensureRare.
type partitionWriter struct {
	table     *Table
	waiters   []appendWaiter   // by ticket
	free      []replica.Ticket // unused indexes of waiters
	spareDone []replica.Done   // an empty slice for the next append result to fill
}

// An appendWaiter awaits an append: a partition of a Produce request, or a coordinator's LocalAppend.
type appendWaiter struct {
	slot    produceSlot // the partition's place in the Produce response, unless local is set
	local   bool
	localID uint64 // identifies the LocalAppend
}

func (w appendWaiter) needsCommit() bool { return w.local || w.slot.request.acks == acksAll }

// register stores a waiter and returns its ticket.
func (pw *partitionWriter) register(w appendWaiter) replica.Ticket {
	if n := len(pw.free); n > 0 {
		ticket := pw.free[n-1]
		pw.free = pw.free[:n-1]
		pw.waiters[ticket] = w
		return ticket
	}
	pw.waiters = append(pw.waiters, w)
	return replica.Ticket(len(pw.waiters) - 1)
}

// append adds a validated batch to a leader's log. It returns the log append time,
// or NoTimestamp if the topic keeps the producer's timestamps.
func (pw *partitionWriter) append(p *Partition, b record.Batch, w appendWaiter, at Moment, out *Out) record.Timestamp {
	write := pw.assign(p, []record.Batch{b}, storage.Compaction{}, w, at)
	info := producer.BatchOf(b)
	if p.topic.Config.TimestampType == metadata.LogAppendTime {
		write.AppendTime, info.AppendTime = write.Now, write.Now
	}
	p.producers.Add(info, at.Now)
	pw.submit(p, write, w, out)
	return write.AppendTime
}

// assign gives batches their offsets and leader epoch, in place, and returns the write that the caller must submit.
func (pw *partitionWriter) assign(p *Partition, batches []record.Batch, source storage.Compaction, w appendWaiter, at Moment) storage.Write {
	_, err := p.replica.ProduceBatches(batches, w.needsCommit(), pw.register(w))
	assert.That(err == nil, "partition: append to a replica that is not the leader")
	return pw.newWrite(p, batches, source, at)
}

// submit passes a leader's write to the disk.
func (pw *partitionWriter) submit(p *Partition, write storage.Write, w appendWaiter, out *Out) {
	t := pw.table
	// The early result is requested only if there are followers to read the batch before it is synced.
	t.submitPinned(p, job.Append{Write: write, Early: p.replica.HasFollowers()}, w.slot.batchPin(), out)
	t.markChanged(p) // for the next checkpoint
	if !w.local {
		w.slot.pin() // keeps the batch's memory until unpinRequest
	}
	for _, b := range write.Batches {
		t.Stats.BatchesIn++
		t.Stats.BytesIn += int64(len(b))
		t.Stats.RecordsIn += int64(b.Count())
		p.topic.traffic.BytesIn += int64(len(b))
		p.topic.traffic.RecordsIn += int64(b.Count())
		p.appendedBytes += int64(len(b))
	}
}

// unpinRequest releases the pin of a completed append. A pin keeps the memory of a Produce request from being freed
// while a job uses its batch. d.appendPins has one entry for each outstanding append of a leader, in the order in which
// they complete. Batches fetched by a follower have none.
func (pw *partitionWriter) unpinRequest(d *directory, j job.Append, out *Out) {
	if j.Fetched {
		return
	}
	pin := d.appendPins[0]
	d.appendPins[0] = batchPin{}
	d.appendPins = d.appendPins[1:]
	if pin.request != nil { // a coordinator's append has no request
		pw.table.produces.unpin(pin, out)
	}
	if len(d.appendPins) == 0 {
		d.appendPins = nil // frees the array of a burst
	}
}

// awaitOriginal acknowledges a duplicate together with the batch at [base, next).
func (pw *partitionWriter) awaitOriginal(p *Partition, base, next record.Offset, w appendWaiter, out *Out) {
	pw.table.Stats.Duplicates++
	var replicaOut replica.Out
	ticket := pw.register(w)
	p.replica.Await(base, next, w.needsCommit(), ticket, &replicaOut)
	pw.acknowledge(replicaOut.Done, out)
}

// acknowledge passes the outcomes of appends to their waiters.
func (pw *partitionWriter) acknowledge(done []replica.Done, out *Out) {
	for _, d := range done {
		w := pw.waiters[d.Ticket]
		assert.That(w != appendWaiter{}, "partition: append acknowledged twice")
		pw.waiters[d.Ticket] = appendWaiter{}
		pw.free = append(pw.free, d.Ticket)
		if errors.Is(d.Err, replica.ErrUnderMinISR) {
			d.Err = wire.ErrNotEnoughReplicasAfter
		}
		if w.local {
			out.Appended = append(out.Appended, AppendResult{ID: w.localID, Base: d.Base, Err: d.Err})
		} else {
			pw.table.produces.appendDone(w.slot, d.Base, d.Err, out)
		}
	}
}

// appendVisible takes the early result of an append, which followers may read before it is
// synced.
func (pw *partitionWriter) appendVisible(j job.Append, res job.Result, at Moment, out *Out) {
	// The append belongs to a replica that has been dropped since. Its final result lowers this count.
	if pw.table.dirs[res.Dir].staleResults[j.Log] > 0 {
		assert.Reached("partition: early append result for a removed replica")
		return
	}
	p := pw.table.partition(j.Log)
	before := p.observeState()
	p.advanceView(res.View)
	p.replica.MakeVisible(j.Batches[len(j.Batches)-1].NextOffset())
	pw.table.applyReplicaOutput(p, before, &replica.Out{}, at, out)
}

// advanceView adopts the view of an append's result, unless an early result has given a newer
// one.
func (p *Partition) advanceView(v storage.View) {
	if v.End() >= p.view.End() {
		p.view = v
	}
}

// appendDone takes the final result of an append.
func (pw *partitionWriter) appendDone(j job.Append, res job.Result, at Moment, out *Out) {
	// Whatever the outcome, the batches no longer wait for the disk, so paused followers may fetch again.
	if j.Fetched {
		for _, b := range j.Batches {
			pw.table.follower.pendingBytes -= int64(len(b))
		}
	}
	pw.table.dirs[res.Dir].Space.WriteCompleted(diskCost(j.Batches), at.Now)
	pw.table.follower.resumeDiskWaiters(at, out)
	p := pw.table.partition(j.Log)
	stale := pw.table.dirs[res.Dir].consumeStaleResult(j.Log)
	if stale || p == nil {
		return // the partition was dropped, which failed its waiters
	}

	before := p.observeState()
	// The slice is taken from pw while it is in use, in case an acknowledgement leads back here.
	replicaOut := replica.Out{Done: pw.spareDone}
	pw.spareDone = nil
	if res.Err == nil {
		p.advanceView(res.View)
		p.replica.AppendSynced(at.Now, &replicaOut)
	} else {
		// Roll back the log end offset, and undo the lost batches in the producer state. On a leader, a
		// producer that has lost its first batch must also retry that one before any other.
		logEnd := p.replica.AppendFailed(res.Err, at.Now.Add(followerBackoff), &replicaOut)
		if j.Fetched {
			p.producers.Truncate(logEnd)
		} else {
			p.producers.Rollback(logEnd)
		}
	}
	pw.table.applyReplicaOutput(p, before, &replicaOut, at, out)
	if res.Err == nil {
		pw.spareDone = replicaOut.Done[:0]
		return
	}
	// The failed append was to sync the log for flush.messages or flush.ms, so that flush is still due.
	if p.topic.Config.PageCache && !j.PageCache {
		pw.table.maintenance.flushAt = at.Now
	}
	pw.table.follower.updatePosition(p, at, out) // a follower fetches again from the new log end
	if isCorruption(res.Err) {
		pw.table.takeOfflineForRecopy(p, res.Err, at, out)
	}
}

// The cluster time is the wall time that the controller derives from the clocks of all brokers. Appends are
// dated with the node's own clock while that is within these bounds of the cluster time, and otherwise with
// the cluster time. Records that are dated too early would expire early, and one that is dated too late would
// hold up retention.
const (
	maxClockLagMillis  = 1000
	maxClockLeadMillis = 60 * 60 * 1000
)

// appendTime returns the time with which to date an append. at.Cluster is 0 if the cluster time is unknown.
func appendTime(at Moment) record.Timestamp {
	tooEarly := at.Wall < at.Cluster-maxClockLagMillis
	tooLate := at.Cluster > 0 && at.Wall > at.Cluster+maxClockLeadMillis
	if tooEarly || tooLate {
		return at.Cluster
	}
	return at.Wall
}

// newWrite prepares the append of batches that the replica has just accepted.
//
// A storage.Compaction records how far a log has been compacted. A follower that copies compacted batches
// inherits that state from source, the state of the leader's log; on a leader, only a restore sets source. p.view
// shows the result only after the append, so newWrite computes it in advance and keeps it in
// p.rare.pendingCompaction for Partition.expectedCompaction.
func (pw *partitionWriter) newWrite(p *Partition, batches []record.Batch, source storage.Compaction, at Moment) storage.Write {
	pw.table.copies.countAppend(p, batches, at.Now) // live traffic, for the pacing of reassignments
	cfg := &p.topic.Config
	from, to := batches[0].BaseOffset(), p.replica.LogEnd()
	state := p.view.Compaction()
	// If earlier appends are in flight, the view does not reflect them yet.
	if from != p.view.End() && p.rare != nil {
		state = p.rare.pendingCompaction
	}
	wasEmpty := from == p.replica.LogStart()
	state = state.Extended(source, from, to, wasEmpty)
	// p.rare is not allocated just to hold the zero state of a log that was never compacted.
	if p.rare != nil || state != (storage.Compaction{}) {
		p.ensureRare().pendingCompaction = state
	}

	pageCache := cfg.PageCache && pw.tryDeferFlush(p, int64(to-from), at)
	w := storage.Write{
		Log: p.logID(), Batches: batches, SegmentBytes: cfg.SegmentBytes, Source: source,
		PageCache: pageCache, AppendTime: record.NoTimestamp, Now: appendTime(at),
	}
	// An append that is acknowledged from the page cache need not be copied to the store's journal. That
	// requires a feature level, because older releases cannot read a journal that omits the batches.
	w.SkipJournal = w.PageCache && pw.table.image.FeatureLevel() >= metadata.LevelCompatibility
	if pw.table.cleanupEnabled() { // segment.ms needs the feature level of retention
		w.SegmentMillis, w.JitterMillis = cleanup.SegmentMillis(cfg), cfg.SegmentJitterMillis
	}
	return w
}

// expectedCompaction returns the compaction state that the log will have once the appends in flight are done. A
// follower's appends carry over the state of the leader's log.
func (p *Partition) expectedCompaction() storage.Compaction {
	state := p.view.Compaction()
	if p.view.End() == p.replica.LogEnd() || p.rare == nil {
		return state
	}
	pending := p.rare.pendingCompaction
	return storage.Compaction{Clean: pending.Clean, Purged: max(state.Purged, pending.Purged), Reach: max(state.Reach, pending.Reach)}
}

// tryDeferFlush reports whether flush.messages and flush.ms allow an append of that many records to be
// acknowledged from the page cache. If so, it counts them and schedules their flush. If not, the append
// itself syncs the log, and the count restarts.
func (pw *partitionWriter) tryDeferFlush(p *Partition, records int64, at Moment) bool {
	cfg := &p.topic.Config
	if cfg.FlushMessages == 0 { // a TopicConfig without flush settings
		return true
	}
	if records >= cfg.FlushMessages-p.ensureRare().unflushedRecords || cfg.FlushMillis == 0 {
		p.ensureRare().unflushedRecords = 0
		return false
	}
	p.ensureRare().unflushedRecords += records
	pw.table.maintenance.flushAt = min(pw.table.maintenance.flushAt, at.Now.Add(millis(cfg.FlushMillis)))
	return true
}
