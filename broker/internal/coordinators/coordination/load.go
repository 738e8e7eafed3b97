package coordination

// This file loads a shard by replaying the log of its partition. A load repeats these steps, with its
// position in partition.load:
//  1. read asks the node for the next region, which is a range of committed bytes in a segment file.
//  2. ReadDone receives the region, and starts a job that decodes it off the event loop.
//  3. LoadDone receives the records, and replays them on the shard.
//  4. continueLoad returns to the first step, or starts the shard if the whole log is committed and replayed.
//
// rt.track gives each request a sequence number. rt.untrack maps the number in a result back to the
// partition, or to nil if that has been unloaded in the meantime.

import (
	"log/slog"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// maxBatchBytes bounds the decompressed records of a loaded batch. It is the limit of the record format
// and not a setting: only coordinators write these logs, and the settings may have been higher when they
// did.
const maxBatchBytes = 1<<31 - 1

// loadState is the progress of a load.
type loadState struct {
	next           record.Offset      // the first offset not yet replayed
	committed, end record.Offset      // the high watermark and the log end offset at the last Read
	compaction     storage.Compaction // how far the log was compacted when the load began
	retryAt        clock.Instant      // when to issue the next Read, or clock.Never
	delay          time.Duration      // the pause that preceded this load, which the next reload doubles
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

// read asks for the next region of p's log. The result arrives at ReadDone.
func (rt *Runtime) read(p *partition, out *Out) {
	p.load.retryAt = clock.Never
	out.Reads = append(out.Reads, Read{Seq: rt.track(p), Index: p.index, Epoch: p.epoch, From: p.load.next, MaxBytes: rt.cfg.LoadBytes})
}

func (rt *Runtime) readLater(p *partition, at Moment) {
	p.load.retryAt = at.Now.Add(rt.cfg.Retry)
	rt.schedule(p)
}

// Unavailable discards the shard of a partition that has gone offline, and loads it again once
// the partition can be read.
func (rt *Runtime) Unavailable(index int32, at Moment, out *Out) {
	if p := rt.led[index]; p != nil {
		rt.reload(p, at, out)
	}
}

// reload discards the shard of a partition that has gone offline or whose append has failed, and schedules
// the load of a new one in the same leader epoch. The delay before that load doubles with each reload until
// an append commits, from Config.Retry up to Config.MaxReloadDelay.
func (rt *Runtime) reload(p *partition, at Moment, out *Out) {
	rt.unload(p, out)
	next := rt.lead(p.index, p.epoch)
	next.load.delay = max(rt.cfg.Retry, min(2*p.load.delay, rt.cfg.MaxReloadDelay))
	next.load.retryAt = at.Now.Add(next.load.delay)
	rt.schedule(next)
}

// ReadDone takes the result of a Read, and starts the job that decodes the region. A failed Read is
// repeated after a pause.
func (rt *Runtime) ReadDone(seq uint64, res ReadResult, err error, at Moment, out *Out) {
	p := rt.untrack(seq)
	if p == nil {
		return
	}
	l := &p.load
	if err != nil && l.next < res.Start {
		err, l.next = nil, res.Start // the head of the log was deleted
	}
	l.committed, l.end = res.Committed, res.End
	switch {
	case err != nil:
		rt.readLater(p, at)
	case l.next > res.Start && l.compaction.MissesTombstones(res.Compaction, l.next):
		// The log was compacted during the load, and tombstones that are not replayed yet may be gone. The
		// shard would then keep deleted keys, so start again: lead replaces p with a partition that has an
		// empty shard.
		assert.Reached("coordinator: load overtaken by compaction")
		rt.read(rt.lead(p.index, p.epoch), out)
	case res.Region.Len > 0:
		// This is the first region of the load. Remember the compaction state, for the check above.
		if l.next <= res.Start {
			l.compaction = res.Compaction
		}
		// MaxBytes limits the decompressed size of a batch. Markers makes the job return transaction markers
		// as well as records.
		out.Loads = append(out.Loads, job.Load{Ticket: job.Ticket(rt.track(p)), Region: res.Region, From: l.next, MaxBytes: maxBatchBytes, Markers: true})
	default:
		rt.continueLoad(p, false, at, out)
	}
}

// LoadDone takes the result of a job.Load, replays its records on the shard, and continues the load. After
// any error the load is retried. That is enough for storage.ErrGone, which means that the region no
// longer exists. The caller must also report any other error to the replica that owns the log.
func (rt *Runtime) LoadDone(seq uint64, res job.Result, at Moment, out *Out) {
	p := rt.untrack(seq)
	if p == nil {
		return
	}
	if res.Err != nil {
		assert.Reached("coordinator: log read failed")
		rt.readLater(p, at)
		return
	}
	from, batches := p.load.next, res.TxnBatches
	for i := range res.Records {
		r := &res.Records[i]
		if r.Offset < from {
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
		p.load.next = r.Offset + 1
	}
	// res.Next is the end of the last batch, whose final records compaction may have removed.
	p.load.next = max(p.load.next, res.Next)
	rt.continueLoad(p, p.load.next > from, at, out)
}

// continueLoad reads the next region, waits for the high watermark to reach the log end, or starts the
// shard. advanced says whether the last read made progress; if it did not, the next one is delayed.
func (rt *Runtime) continueLoad(p *partition, advanced bool, at Moment, out *Out) {
	switch l := &p.load; {
	case l.next < l.committed && advanced:
		rt.read(p, out)
	case l.next < l.committed, l.committed < l.end:
		rt.readLater(p, at)
	default:
		assert.Reached("coordinator: shard loaded")
		p.active, p.end = true, l.next
		p.shard.Start(rt.image, at, &rt.fx)
		rt.apply(p, at, out)
	}
}
