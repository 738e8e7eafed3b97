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
// An append has a final result when its batches are synced or have failed (synced). On a leader with
// followers it may first have an early result, when the batches are readable (written), so that followers can
// fetch them during the sync.
//
// On a leader, each append has a waiter, which is acknowledged when the batch is synced or committed. The
// replica decides when that is. It knows the waiter only by its ticket, an index into waiters.
type partitionWriter struct {
	table   *Table
	waiters []waiter         // by ticket
	free    []replica.Ticket // unused indexes of waiters
}

// A waiter awaits an append: a partition of a Produce request, or a coordinator's LocalAppend.
type waiter struct {
	slot    produceSlot // the partition's place in the Produce response, unless local is set
	local   bool
	localID uint64 // identifies the LocalAppend
}

func (w waiter) needsCommit() bool { return w.local || w.slot.request.acks == acksAll }

// register stores a waiter and returns its ticket.
func (pw *partitionWriter) register(w waiter) replica.Ticket {
	if n := len(pw.free); n > 0 {
		ticket := pw.free[n-1]
		pw.free, pw.waiters[ticket] = pw.free[:n-1], w
		return ticket
	}
	pw.waiters = append(pw.waiters, w)
	return replica.Ticket(len(pw.waiters) - 1)
}

// append adds a validated batch to a leader's log. It returns the log append time,
// or NoTimestamp if the topic keeps the producer's timestamps.
func (pw *partitionWriter) append(p *Partition, b record.Batch, to waiter, at Moment, out *Out) record.Timestamp {
	t := pw.table
	// Produce assigns the batch's offsets and leader epoch, in place.
	_, err := p.replica.Produce(b, to.needsCommit(), pw.register(to))
	assert.That(err == nil, "partition: append to a replica that is not the leader")
	w, info := pw.newWrite(p, []record.Batch{b}, storage.Compaction{}, at), producer.Of(b)
	if p.topic.Config.TimestampType == metadata.LogAppendTime {
		w.AppendTime, info.AppendTime = w.Now, w.Now
	}
	p.producers.Add(info, at.Now)
	// The early result is requested only if there are followers to read the batch before it is synced.
	t.submitUsing(p, job.Append{Write: w, Early: p.replica.Followed()}, to.slot.use(), out)
	t.markChanged(p) // for the next checkpoint
	if !to.local {
		to.slot.pin() // keeps the batch's memory until unpinRequest
	}
	t.Stats.BatchesIn++
	t.Stats.BytesIn += int64(len(b))
	t.Stats.RecordsIn += int64(b.Count())
	p.topic.traffic.BytesIn += int64(len(b))
	p.topic.traffic.RecordsIn += int64(b.Count())
	p.appendedBytes += int64(len(b))
	return w.AppendTime
}

// unpinRequest releases the request memory that a completed append has used. d.pinned has one entry for each
// outstanding append of a leader, in the order in which they complete. Batches fetched by a follower have
// none.
func (pw *partitionWriter) unpinRequest(d *directory, j job.Append, out *Out) {
	if j.Fetched {
		return
	}
	use := d.pinned[0]
	// Remove the oldest entry. It has no request if the append was a coordinator's.
	if d.pinned[0], d.pinned = (batchUse{}), d.pinned[1:]; use.request != nil {
		pw.table.produces.unpin(use, out)
	}
	if len(d.pinned) == 0 {
		d.pinned = nil // frees the array of a burst
	}
}

// awaitOriginal acknowledges a duplicate together with the batch at [base, next).
func (pw *partitionWriter) awaitOriginal(p *Partition, base, next record.Offset, to waiter, out *Out) {
	pw.table.Stats.Duplicates++
	var ro replica.Out
	p.replica.Await(base, next, to.needsCommit(), pw.register(to), &ro)
	pw.acknowledge(ro.Done, out)
}

// acknowledge passes the outcomes of appends to their waiters.
func (pw *partitionWriter) acknowledge(done []replica.Done, out *Out) {
	for _, d := range done {
		w := pw.waiters[d.Ticket]
		assert.That(w != waiter{}, "partition: append acknowledged twice")
		pw.waiters[d.Ticket], pw.free = waiter{}, append(pw.free, d.Ticket)
		if errors.Is(d.Err, replica.ErrUnderMinISR) {
			d.Err = wire.ErrNotEnoughReplicasAfter
		}
		if w.local {
			out.Appended = append(out.Appended, AppendResult{ID: w.localID, Base: d.Base, Err: d.Err})
		} else {
			pw.table.produces.acknowledged(w.slot, d.Base, d.Err, out)
		}
	}
}

// written takes the early result of an append, which followers may read before it is
// synced.
func (pw *partitionWriter) written(j job.Append, res job.Result, at Moment, out *Out) {
	// The append belongs to a replica that has been dropped since. Its final result lowers this count.
	if pw.table.dirs[res.Dir].staleResults[j.Log] > 0 {
		assert.Reached("partition: early append result for a removed replica")
		return
	}
	p := pw.table.partition(j.Log)
	was := p.observe()
	p.advanceView(res.View)
	p.replica.Show(j.Batches[len(j.Batches)-1].NextOffset()) // lets followers fetch up to there
	pw.table.apply(p, was, &replica.Out{}, at, out)
}

// advanceView adopts the view of an append's result, unless an early result has given a newer
// one.
func (p *Partition) advanceView(v storage.View) {
	if v.End() >= p.view.End() {
		p.view = v
	}
}

// synced takes the final result of an append.
func (pw *partitionWriter) synced(j job.Append, res job.Result, at Moment, out *Out) {
	// Whatever the outcome, the batches no longer wait for the disk, so paused followers may fetch again.
	if j.Fetched {
		for _, b := range j.Batches {
			pw.table.follower.pendingBytes -= int64(len(b))
		}
	}
	pw.table.dirs[res.Dir].Space.Completed(diskCost(j.Batches), at.Now)
	pw.table.follower.unthrottle(at, out)
	p := pw.table.partition(j.Log)
	if pw.table.dirs[res.Dir].discardStale(j.Log) || p == nil {
		return // the partition was dropped, which failed its waiters
	}
	was := p.observe()
	var ro replica.Out
	switch {
	case res.Err == nil:
		p.advanceView(res.View)
		p.replica.Written(at.Now, &ro)
	// The append has failed. Rejected rolls back the log end offset and returns it, and Cut undoes the lost
	// batches in the producer state. A leader uses Rollback instead, which also makes a producer that has
	// lost its first batch retry that one before any other.
	case j.Fetched:
		p.producers.Cut(p.replica.Rejected(res.Err, at.Now.Add(spaceRetry), &ro))
	default:
		p.producers.Rollback(p.replica.Rejected(res.Err, at.Now.Add(spaceRetry), &ro))
	}
	pw.table.apply(p, was, &ro, at, out)
	if res.Err == nil {
		return
	}
	// The failed append was to sync the log for flush.messages or flush.ms, so that flush is still due.
	if p.topic.Config.PageCache && !j.PageCache {
		pw.table.maintenance.flushAt = at.Now
	}
	pw.table.follower.updatePosition(p, at, out) // a follower fetches again from the new log end
	if errors.As(res.Err, new(*storage.DamageError)) {
		pw.table.markOffline(p, res.Err, at, out)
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

// appendTime returns the time with which to date an append. m.Cluster is 0 if the cluster time is unknown.
func appendTime(m Moment) record.Timestamp {
	if m.Wall < m.Cluster-maxClockLagMillis || m.Cluster > 0 && m.Wall > m.Cluster+maxClockLeadMillis {
		return m.Cluster
	}
	return m.Wall
}

// newWrite prepares the append of batches that the replica has just accepted.
//
// A storage.Compaction records how far a log has been compacted. A follower that copies compacted batches
// inherits that state from source, the state of the leader's log; on a leader, source is zero. p.view shows
// the result only after the append, so newWrite computes it in advance and keeps it in p.rare.copied for
// Partition.compaction.
func (pw *partitionWriter) newWrite(p *Partition, batches []record.Batch, source storage.Compaction, at Moment) storage.Write {
	cfg := &p.topic.Config
	from, to := batches[0].BaseOffset(), p.replica.LogEnd()
	state := p.view.Compaction()
	// If earlier appends are in flight, the view does not reflect them yet.
	if from != p.view.End() && p.rare != nil {
		state = p.rare.copied
	}
	// Extended adds what the log inherits from source; its last argument says that the log was empty. p.rare
	// is not allocated just to hold the zero state of a log that was never compacted.
	if state = state.Extended(source, from, to, from == p.replica.LogStart()); p.rare != nil || state != (storage.Compaction{}) {
		p.extra().copied = state
	}
	w := storage.Write{
		Log: p.log(), Batches: batches, SegmentBytes: cfg.SegmentBytes, Source: source,
		PageCache: cfg.PageCache && pw.deferFlush(p, int64(to-from), at), AppendTime: record.NoTimestamp, Now: appendTime(at),
	}
	// An append that is acknowledged from the page cache need not be copied to the store's journal. That
	// requires a feature level, because older releases cannot read a journal that omits the batches.
	w.SkipJournal = w.PageCache && pw.table.image.FeatureLevel() >= metadata.LevelCompatibility
	if pw.table.cleanupEnabled() { // segment.ms needs the feature level of retention
		w.SegmentMillis, w.JitterMillis = cleanup.SegmentMillis(cfg), cfg.SegmentJitterMillis
	}
	return w
}

// compaction returns the compaction state that the log will have once the appends in flight are done. A
// follower's appends carry over the state of the leader's log.
func (p *Partition) compaction() storage.Compaction {
	state := p.view.Compaction()
	if p.view.End() == p.replica.LogEnd() || p.rare == nil {
		return state
	}
	copied := p.rare.copied
	return storage.Compaction{Clean: copied.Clean, Purged: max(state.Purged, copied.Purged), Reach: max(state.Reach, copied.Reach)}
}

// deferFlush reports whether flush.messages and flush.ms allow an append of that many records to be
// acknowledged from the page cache. If so, it counts them and schedules their flush. If not, the append
// itself syncs the log, and the count restarts.
func (pw *partitionWriter) deferFlush(p *Partition, records int64, at Moment) bool {
	cfg := &p.topic.Config
	if cfg.FlushMessages == 0 { // a TopicConfig without flush settings
		return true
	}
	if records >= cfg.FlushMessages-p.extra().unflushed || cfg.FlushMillis == 0 {
		p.extra().unflushed = 0
		return false
	}
	p.extra().unflushed += records
	pw.table.maintenance.flushAt = min(pw.table.maintenance.flushAt, at.Now.Add(millis(cfg.FlushMillis)))
	return true
}
