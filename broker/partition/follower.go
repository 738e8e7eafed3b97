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

// follower applies leaders' fetch responses and tells the fetcher where to continue.
type follower struct {
	table        *Table
	pendingBytes int64        // fetched and not yet on disk
	throttled    []*Partition // wait for pendingBytes to fall; some may have been dropped
}

// spaceRetry is how long a follower waits after a failed append before it fetches
// again.
const spaceRetry = time.Second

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
		if p.fetched {
			p.fetched = false
			out.Follow = append(out.Follow, Follow{Log: p.log(), Leader: metadata.NoNode, LeaderEpoch: r.Epoch(), LastFetchedEpoch: record.NoEpoch})
		}
		return
	}
	p.fetched = true
	pos := r.Position(at.Now)
	if p.offline != nil {
		pos.Offset, pos.Last = corruptLogOffset, record.NoEpoch
	}
	out.Follow = append(out.Follow, Follow{
		Log: p.log(), Leader: r.Leader(), LeaderEpoch: r.Epoch(), Offset: pos.Offset, LastFetchedEpoch: pos.Last,
		LogStart: pos.LogStart, HighWatermark: pos.HighWatermark, Paused: pos.Paused,
	})
}

// Received takes a leader's response for the position of the last Follow.
func (t *Table) Received(from metadata.NodeID, epoch record.LeaderEpoch, got *wire.FetchedPartition, at Moment, out *Out) {
	t.follower.received(from, epoch, got, at, out)
}

// received appends, truncates or resets as the response requires. A reset discards the whole log.
func (f *follower) received(from metadata.NodeID, epoch record.LeaderEpoch, got *wire.FetchedPartition, at Moment, out *Out) {
	p := f.table.partition(storage.LogID{Topic: got.Topic, Partition: got.Index})
	if p == nil || !p.replica.Fetches(from, epoch) {
		assert.Reached("partition: stale fetch response")
		return
	}
	was := p.observe()
	var ro replica.Out
	// moves is whether the fetch position may have changed, so that the fetcher needs a new Follow.
	moves := true
	switch {
	// The log is corrupt, and the response may allow the follower to discard it.
	case p.offline != nil:
		moves = f.discardCorrupt(p, got, out)
	// The leader lacks committed records. keepsCommitted has paused fetching instead of truncating them.
	case f.keepsCommitted(p, got, at, out):
	// The leader has already deleted the records that this log needs next.
	case errors.Is(got.Err, storage.ErrOutOfRange) && got.LogStart > p.replica.LogEnd():
		f.resetToLeaderStart(p, got, out)
	case got.Err != nil:
		moves = false
	case got.Diverging.Epoch != record.NoEpoch && got.Diverging.End < got.LogStart:
		f.resetToLeaderStart(p, got, out) // the logs have no verifiable part in common
	case got.Diverging.Epoch != record.NoEpoch:
		f.truncate(p, got, at, out)
	// The leader's compaction has removed tombstones that this log has not received.
	case p.missedTombstones(got):
		f.recopy(p, got, out)
	default:
		// This log is a prefix of the leader's. Adopt the leader's high watermark, append the batches, and
		// follow the leader's log start offset.
		p.replica.Agreed(got.HighWatermark, &ro)
		f.table.throttles.received(p, got, at.Now)
		f.extend(p, got, at, out)
		p.leaderStart = got.LogStart
		f.table.deletions.followStart(p, out)
		moves = len(got.Batches) > 0 || got.Bad != nil
	}
	f.table.apply(p, was, &ro, at, out)
	if moves {
		f.resume(p, at, out)
	}
}

// resume lets a partition fetch again, once the rate limits and the disk allow it.
func (f *follower) resume(p *Partition, at Moment, out *Out) {
	switch {
	case f.table.throttles.delaysFetch(p):
		assert.Reached("partition: follower is throttled")
	case f.pendingBytes > f.table.cfg.FollowMaxBytes:
		f.throttle(p)
	default:
		f.updatePosition(p, at, out)
	}
}

// throttle delays the partition's next fetch until the disk has caught up.
func (f *follower) throttle(p *Partition) {
	assert.Reached("partition: a follower waits for its disk")
	f.throttled = append(f.throttled, p)
}

// unthrottle resumes the throttled partitions, oldest first, if the disk has caught
// up.
func (f *follower) unthrottle(at Moment, out *Out) {
	if len(f.throttled) == 0 || f.pendingBytes > f.table.cfg.FollowMaxBytes/2 {
		return
	}
	held := f.throttled
	f.throttled = nil
	for _, p := range held {
		if f.table.partition(p.log()) == p {
			f.updatePosition(p, at, out)
		}
	}
}

// extend validates fetched batches and appends them. got.Bad is set if corrupt bytes followed the batches.
// After corruption or on a full disk it pauses fetching; isr.schedule sets the timer that ends the pause.
func (f *follower) extend(p *Partition, got *wire.FetchedPartition, at Moment, out *Out) {
	bad, from := got.Bad, p.replica.LogEnd()
	if len(got.Batches) > 0 && !f.table.disk.hasRoomToFollow(p) {
		// It keeps fetching at intervals, because a new log start offset frees space.
		assert.Reached("partition: follower with a full disk discards fetched batches")
		p.replica.Pause(at.Now.Add(spaceRetry))
		f.table.isr.schedule(p)
	} else if len(got.Batches) > 0 {
		// The first batch may begin before the log end. If it is a placeholder for compacted offsets, trimGap
		// shortens it. Otherwise only an empty log can take it, by restarting at the batch's base offset.
		got.Batches = trimGap(got.Batches, p.replica.LogEnd())
		if p.replica.Empty() && got.Batches[0].BaseOffset() < p.replica.LogEnd() {
			f.resetToBatch(p, got, out)
			return
		}
		if err := p.replica.Extend(got.Batches); err != nil {
			bad = err
		} else {
			f.append(p, got.Batches, got.Compaction, at, out)
		}
	}
	if bad != nil {
		assert.Reached("partition: fetched batches rejected")
		p.replica.Pause(at.Now.Add(spaceRetry))
		f.table.isr.schedule(p)
		f.reportCorrupt(p, from, got.Batches, out)
		out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "received corrupt batches from the leader; refetching",
			Attrs: append(p.attrs(), slog.Int("leader", int(p.replica.Leader())), slog.Int64("offset", int64(p.replica.LogEnd())), slog.String("err", bad.Error()))})
	}
}

// append submits batches that the replica has accepted, and adds them to the producer state. source says how
// far the leader's log was compacted.
func (f *follower) append(p *Partition, batches []record.Batch, source storage.Compaction, at Moment, out *Out) {
	write, bytes := f.table.writer.newWrite(p, batches, source, at), int64(0)
	// Compaction may have removed the markers of old transactions, which would otherwise stay open.
	p.producers.Compacted(p.compaction().Clean)
	for _, b := range batches {
		p.producers.Add(producer.Of(b), at.Now)
		bytes += int64(len(b))
	}
	f.pendingBytes += bytes
	f.table.Stats.ReplicatedBatches += int64(len(batches))
	f.table.Stats.ReplicatedBytes += bytes
	p.appendedBytes += bytes
	f.table.markChanged(p)
	f.table.submit(p, job.Append{Write: write, Fetched: true}, out)
}
