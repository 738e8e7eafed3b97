package partition

import (
	"errors"
	"log/slog"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/producer"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file is the follower's side of replication. Package fetcher sends the Fetch requests, and each partition goes
// through a loop with it:
//
//   - updatePosition outputs a Follow, which tells the fetcher from which leader and offset to fetch.
//   - Table.Received takes the leader's response, and appends to the log, truncates it or discards it.
//   - If the position has changed, resume outputs the next Follow. It slows a partition down by withholding that.
//
// The next fetch does not wait for the append to reach the disk, unless more than FollowMaxBytes are pending.

// follower applies leaders' fetch responses and tells the fetcher where to continue.
type follower struct {
	table        *Table
	pendingBytes int64        // fetched and not yet on disk
	diskWaiters  []*Partition // wait for pendingBytes to fall; some may have been dropped
}

// followerBackoff is how long a follower waits after a failure, such as that of an append, before it fetches
// again.
const followerBackoff = time.Second

// Follow tells the fetcher a partition's leader and fetch position. It replaces the
// previous one, whose responses must no longer be passed to Received.
type Follow struct {
	Log              storage.LogID
	Leader           metadata.NodeID // NoNode stops fetching
	LeaderEpoch      record.LeaderEpoch
	Offset           record.Offset      // log end offset
	LastFetchedEpoch record.LeaderEpoch // of the record before Offset, or NoEpoch
	LogStart         record.Offset
	HighWatermark    record.Offset
	Paused           bool // until the next Follow
}

// corruptLogOffset is the fetch offset of a follower whose log is corrupt. The leader
// responds with OFFSET_OUT_OF_RANGE once the replica is in neither the ISR nor the
// ELR. Until then the log is kept, since it may be the only copy of some records.
const corruptLogOffset record.Offset = -1

// updatePosition gives the fetcher the partition's current position.
func (f *follower) updatePosition(p *Partition, at Moment, out *Out) {
	r := &p.replica
	if !r.Following() {
		if p.isFetching {
			p.isFetching = false
			out.Follow = append(out.Follow, Follow{
				Log:              p.logID(),
				Leader:           metadata.NoNode,
				LeaderEpoch:      r.Epoch(),
				LastFetchedEpoch: record.NoEpoch,
			})
		}
		return
	}
	p.isFetching = true
	pos := r.Position(at.Now)
	// The leader of a tiered partition tells an empty log where to start. From then on, that log reports the current
	// leader epoch, so that it is not told again.
	if pos.Last == record.NoEpoch {
		pos.Last = p.emptyLogEpoch()
	}
	if p.offlineErr != nil {
		pos.Offset, pos.Last = corruptLogOffset, record.NoEpoch
	}
	out.Follow = append(out.Follow, Follow{
		Log: p.logID(), Leader: r.Leader(), LeaderEpoch: r.Epoch(), Offset: pos.Offset, LastFetchedEpoch: pos.Last,
		LogStart: pos.LogStart, HighWatermark: pos.HighWatermark, Paused: pos.Paused,
	})
}

// Received takes a leader's response for the position of the last Follow.
func (t *Table) Received(from metadata.NodeID, epoch record.LeaderEpoch, resp *wire.FetchedPartition, at Moment, out *Out) {
	t.follower.handleResponse(from, epoch, resp, at, out)
}

// handleResponse appends, truncates or resets as the response requires. A reset discards the whole log.
func (f *follower) handleResponse(from metadata.NodeID, epoch record.LeaderEpoch, resp *wire.FetchedPartition, at Moment, out *Out) {
	p := f.table.partition(storage.LogID{Topic: resp.Topic, Partition: resp.Index})
	if p == nil || !p.replica.FetchesFrom(from, epoch) {
		assert.Reached("partition: stale fetch response")
		return
	}
	before := p.observeState()
	var replicaOut replica.Out
	positionChanged := true // whether the fetcher may need a new Follow
	switch {
	// The log is corrupt, and the response may allow the follower to discard it.
	case p.offlineErr != nil:
		positionChanged = f.discardCorrupt(p, resp, out)
	// The leader lacks committed records that this log has. retainCommitted has kept them and paused fetching.
	case f.retainCommitted(p, resp, at, out):
	// The log may be discarded next, so the store must have its records. A member of the ISR cannot wait for that.
	case (errors.Is(resp.Err, storage.ErrOutOfRange) || resp.Err == nil && resp.Diverging.Epoch != record.NoEpoch) &&
		p.outsideISRAndELR && f.table.rescues(p, resp.LogStart):
		f.backOff(p, at)
	// The leader has already deleted the records that this log needs next.
	case errors.Is(resp.Err, storage.ErrOutOfRange) && resp.LogStart > p.replica.LogEnd():
		f.resetToLeaderStart(p, resp, out)
	case resp.Err != nil:
		positionChanged = false
	// The leader tells an empty log of a tiered partition to skip the records that are in the object store.
	case resp.Start != nil:
		f.startAt(p, resp.Start, at, out)
	case resp.Diverging.Epoch != record.NoEpoch && resp.Diverging.End < resp.LogStart:
		f.resetToLeaderStart(p, resp, out) // the logs have no verifiable part in common
	case resp.Diverging.Epoch != record.NoEpoch:
		f.truncate(p, resp, at, out)
	// The leader's compaction has removed tombstones that this log has not received.
	case p.missedTombstones(resp):
		f.recopy(p, resp, out)
	default:
		// This log is a prefix of the leader's. Adopt the leader's high watermark, append the batches, and
		// follow the leader's log start offset.
		p.replica.MarkMatched(resp.HighWatermark, &replicaOut)
		f.table.throttles.recordReceived(p, resp, at.Now)
		f.table.copies.received(p, resp, at.Now)
		f.appendFetched(p, resp, at, out)
		p.leaderLogStart = resp.LogStart
		f.table.deletions.followLeaderStart(p, out)
		positionChanged = len(resp.Batches) > 0 || resp.Bad != nil
	}
	f.table.applyReplicaOutput(p, before, &replicaOut, at, out)
	if positionChanged {
		f.resume(p, at, out)
	}
}

// backOff pauses a partition's fetching, and sets the timer that ends the pause.
func (f *follower) backOff(p *Partition, at Moment) {
	p.replica.Pause(at.Now.Add(followerBackoff))
	f.table.isr.schedule(p) // the ISR manager also keeps the timers of followers
}

// resume lets a partition fetch again. Three things can delay that: the replication rate limits (throttles), the
// pacer that makes a reassignment's new replicas yield to live traffic (copies), and a backlog on the disk. Each
// queues the partition that it delays, and resumes it later.
func (f *follower) resume(p *Partition, at Moment, out *Out) {
	switch {
	case f.table.throttles.delaysFetch(p, at.Now):
		assert.Reached("partition: follower is throttled")
	case f.table.copies.delaysFetch(p, at.Now):
	case f.pendingBytes > f.table.cfg.FollowMaxBytes:
		f.waitForDisk(p)
	default:
		f.updatePosition(p, at, out)
	}
}

// waitForDisk delays the partition's next fetch until the disk has caught up.
func (f *follower) waitForDisk(p *Partition) {
	assert.Reached("partition: a follower waits for its disk")
	f.diskWaiters = append(f.diskWaiters, p)
}

// resumeDiskWaiters resumes the partitions that wait for the disk, oldest first, if the disk has caught
// up.
func (f *follower) resumeDiskWaiters(at Moment, out *Out) {
	if len(f.diskWaiters) == 0 || f.pendingBytes > f.table.cfg.FollowMaxBytes/2 {
		return
	}
	waiters := f.diskWaiters
	f.diskWaiters = nil
	for _, p := range waiters {
		if f.table.stillOpen(p) {
			f.updatePosition(p, at, out)
		}
	}
}

// appendFetched validates fetched batches and appends them. resp.Bad is set if corrupt bytes followed the batches.
// After corruption or on a full disk it pauses fetching.
func (f *follower) appendFetched(p *Partition, resp *wire.FetchedPartition, at Moment, out *Out) {
	corruptErr := resp.Bad
	from := p.replica.LogEnd()
	if len(resp.Batches) > 0 && !f.table.disk.hasRoomToFollow(p) {
		// The follower still fetches at intervals, because a response may raise the log start offset, which frees
		// space.
		assert.Reached("partition: follower with a full disk discards fetched batches")
		f.backOff(p, at)
	} else if len(resp.Batches) > 0 {
		// The first batch may begin before the log end. If it is a placeholder for compacted offsets, trimGap
		// shortens it. Otherwise only an empty log can take it, by restarting at the batch's base offset.
		resp.Batches = trimGap(resp.Batches, p.replica.LogEnd())
		if p.replica.Empty() && resp.Batches[0].BaseOffset() < p.replica.LogEnd() {
			f.resetToBatch(p, resp, out)
			return
		}
		if err := p.replica.AppendFetched(resp.Batches); err != nil {
			corruptErr = err
		} else {
			f.submitAppend(p, resp.Batches, resp.Compaction, at, out)
		}
	}
	if corruptErr != nil {
		assert.Reached("partition: fetched batches rejected")
		f.backOff(p, at)
		f.reportCorrupt(p, from, resp.Batches, out)
		out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "received corrupt batches from the leader; refetching",
			Attrs: append(p.attrs(), slog.Int("leader", int(p.replica.Leader())),
				slog.Int64("offset", int64(p.replica.LogEnd())), slog.String("err", corruptErr.Error()))})
	}
}

// submitAppend submits batches that the replica has accepted, and adds them to the producer state. source says how
// far the leader's log was compacted.
func (f *follower) submitAppend(p *Partition, batches []record.Batch, source storage.Compaction, at Moment, out *Out) {
	write := f.table.writer.newWrite(p, batches, source, at)
	// Compaction may have removed the markers of old transactions, which would otherwise stay open.
	p.producers.Compacted(p.expectedCompaction().Clean)
	var bytes int64
	for _, b := range batches {
		p.producers.Add(producer.BatchOf(b), at.Now)
		bytes += int64(len(b))
	}
	f.pendingBytes += bytes
	f.table.Stats.ReplicatedBatches += int64(len(batches))
	f.table.Stats.ReplicatedBytes += bytes
	p.appendedBytes += bytes
	f.table.markChanged(p)
	f.table.submit(p, job.Append{Write: write, Fetched: true}, out)
}
