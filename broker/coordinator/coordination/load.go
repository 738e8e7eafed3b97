package coordination

// This file loads a shard, the in-memory state that a coordinator keeps for one partition of its internal topic, by
// replaying that partition's log. A load repeats these steps, with its position in partition.load:
//  1. requestRead asks the node for the next region, which is a range of committed bytes in a segment file.
//  2. ReadDone receives the region, and starts a job that decodes it off the event loop.
//  3. LoadDone receives the records, and replays them on the shard in slices.
//  4. continueLoad returns to the first step, or starts the shard if the whole log is committed and replayed.
//
// Each read and job carries a sequence number, with which takeInFlight maps its result back to the partition. It
// returns nil if the partition has been unloaded meanwhile, and the result is then dropped.

import (
	"errors"
	"log/slog"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// maxBatchBytes bounds the decompressed records of a loaded batch. It is the limit of the record format
// and not a setting: only coordinators write these logs, and the settings may have been higher when they
// did.
const maxBatchBytes = 1<<31 - 1

// loadState is the progress of a load.
type loadState struct {
	nextOffset            record.Offset      // the first offset not yet replayed
	highWatermark, logEnd record.Offset      // as of the last Read
	compaction            storage.Compaction // how far the log was compacted when the load began
	retryAt               clock.Instant      // when to issue the next Read, or clock.Never
	reloadDelay           time.Duration      // the pause that preceded this load, which the next reload doubles
	notLeader             bool               // the last Read found that this node does not serve the partition
}

// Read asks for the committed region of a local partition that begins with From.
type Read struct {
	Seq      uint64
	Index    int32
	Epoch    record.LeaderEpoch
	From     record.Offset
	MaxBytes int32
}

// ReadResult is the region found by a Read, and the state of its log.
type ReadResult struct {
	// Start is the log start offset, Committed the high watermark, and End the log end offset.
	Start, Committed, End record.Offset
	Region                storage.Region
	Compaction            storage.Compaction
}

// requestRead asks for the next region of p's log. The result arrives at ReadDone.
func (rt *Runtime) requestRead(p *partition, out *Output) {
	p.load.retryAt = clock.Never
	seq := rt.trackInFlight(p)
	out.Reads = append(out.Reads, Read{Seq: seq, Index: p.index, Epoch: p.epoch, From: p.load.nextOffset, MaxBytes: rt.cfg.LoadBytes})
}

func (rt *Runtime) scheduleRead(p *partition, at EventTime) {
	p.load.retryAt = at.Now.Add(rt.cfg.RetryDelay)
	rt.scheduleWake(p)
}

// PartitionOffline discards the shard of a partition that has gone offline, and loads it again once
// the partition can be read.
func (rt *Runtime) PartitionOffline(index int32, at EventTime, out *Output) {
	if p := rt.ledPartitions[index]; p != nil {
		rt.reload(p, at, out)
	}
}

// reload discards the shard of a partition that has gone offline or whose append has failed, and schedules
// the load of a new one in the same leader epoch. The delay before that load doubles with each reload until
// an append commits, from Config.RetryDelay up to Config.MaxReloadDelay.
func (rt *Runtime) reload(p *partition, at EventTime, out *Output) {
	rt.unload(p, out)
	next := rt.addPartition(p.index, p.epoch)
	next.load.reloadDelay = max(rt.cfg.RetryDelay, min(2*p.load.reloadDelay, rt.cfg.MaxReloadDelay))
	next.load.retryAt = at.Now.Add(next.load.reloadDelay)
	rt.scheduleWake(next)
}

// ReadDone takes the result of a Read, and starts the job that decodes the region. A failed Read is
// repeated after a pause.
func (rt *Runtime) ReadDone(seq uint64, res ReadResult, err error, at EventTime, out *Output) {
	p := rt.takeInFlight(seq)
	if p == nil {
		return
	}
	load := &p.load
	if err != nil && load.nextOffset < res.Start {
		// The head of the log was deleted.
		load.nextOffset = res.Start
		err = nil
	}
	load.notLeader = errors.Is(err, replica.ErrNotLeader)
	load.highWatermark = res.Committed
	load.logEnd = res.End
	switch {
	case err != nil:
		rt.scheduleRead(p, at)
	case load.nextOffset > res.Start && load.compaction.MissesTombstones(res.Compaction, load.nextOffset):
		// The log was compacted during the load, and tombstones that are not replayed yet may be gone. The
		// shard would then keep deleted keys, so replace p with a partition that has an empty shard.
		assert.Reached("coordinator: load overtaken by compaction")
		fresh := rt.addPartition(p.index, p.epoch)
		rt.requestRead(fresh, out)
	case res.Region.Len > 0:
		// This is the first region of the load. Remember the compaction state, for the check above.
		if load.nextOffset <= res.Start {
			load.compaction = res.Compaction
		}
		seq := rt.trackInFlight(p)
		out.Loads = append(out.Loads, job.Load{
			Ticket:   job.Ticket(seq), // comes back as the seq of LoadDone
			Region:   res.Region,
			From:     load.nextOffset,
			MaxBytes: maxBatchBytes,
			Markers:  true, // return transaction markers as well as records
		})
	default:
		const advanced = false // the region is empty
		rt.continueLoad(p, advanced, at, out)
	}
}

// LoadDone takes the result of a job.Load, replays its records on the shard, and continues the load. After
// any error the load is retried. That is enough for storage.ErrGone, which means that the region no
// longer exists. The caller must also report any other error to the replica that owns the log.
func (rt *Runtime) LoadDone(seq uint64, res job.Result, at EventTime, out *Output) {
	p := rt.takeInFlight(seq)
	if p == nil {
		return
	}
	if res.Err != nil {
		assert.Reached("coordinator: log read failed")
		rt.scheduleRead(p, at)
		return
	}

	from := p.load.nextOffset
	rt.runInSlices(func(at EventTime, out *Output) bool {
		if p.unloaded {
			return true
		}
		if rt.replaySlice(p, &res, at, out); len(res.Records) > 0 {
			return false
		}
		// res.Next is the end of the last batch, whose final records compaction may have removed.
		p.load.nextOffset = max(p.load.nextOffset, res.Next)
		advanced := p.load.nextOffset > from
		rt.continueLoad(p, advanced, at, out)
		return true
	}, at, out)
}

const (
	// minReplayRecords is the smallest slice of a replay, which keeps a load short even if the budget is tiny.
	minReplayRecords = 16
	// replayBytesPerItem is how much of a record's value costs the budget one more item.
	replayBytesPerItem = 128
)

// replaySlice replays the first records of res, and removes them from it.
func (rt *Runtime) replaySlice(p *partition, res *job.Result, at EventTime, out *Output) {
	batches := res.TxnBatches
	for n := 0; len(res.Records) > 0 && (at.Budget.Spend(1) || n < minReplayRecords); n++ {
		r := &res.Records[0]
		res.Records = res.Records[1:]
		at.Budget.Spend(len(r.Value) / replayBytesPerItem)
		if r.Offset < p.load.nextOffset {
			continue // the first batch may begin earlier
		}
		// batches has the offset ranges, Base to Next, of the transactional batches, in order. Skip those
		// that end before the record. The record is transactional if it lies in the first that remains.
		for len(batches) > 0 && batches[0].Next <= r.Offset {
			batches = batches[1:]
		}
		e := Entry{Record: Record{r.Key, r.Value}, Offset: r.Offset, Timestamp: r.Timestamp}
		if len(batches) > 0 && batches[0].Base <= r.Offset {
			e.Txn = &Txn{batches[0].ProducerID, batches[0].ProducerEpoch, batches[0].Control}
		}
		if err := p.shard.Replay(e); err != nil {
			assert.Reached("coordinator: unknown record type")
			rt.warn(p, out, "skipping unreadable coordinator record", err, slog.Int64("offset", int64(r.Offset)))
		}
		p.load.nextOffset = r.Offset + 1
	}
	res.TxnBatches = batches
}

// continueLoad reads the next region, waits for the high watermark to reach the log end, or starts the
// shard. advanced says whether the last read made progress; if it did not, the next one is delayed.
func (rt *Runtime) continueLoad(p *partition, advanced bool, at EventTime, out *Output) {
	l := &p.load
	switch {
	case l.nextOffset < l.highWatermark && advanced:
		rt.requestRead(p, out)
	case l.nextOffset < l.highWatermark, l.highWatermark < l.logEnd:
		rt.scheduleRead(p, at)
	default:
		assert.Reached("coordinator: shard loaded")
		p.active = true
		p.logEnd = l.nextOffset
		p.shard.Start(rt.image, at, &rt.effects)
		rt.applyEffects(p, at, out)
	}
}
