package partition

import (
	"log/slog"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// initFromLog initialises p from its last snapshot and the batches that were appended after it.
func (t *Table) initFromLog(p *local.Partition, rec *storage.RecoveredLog, at EventTime, out *Output) {
	p.View = rec.View
	if rec.HasWatermark {
		p.Saves |= local.HasWatermark
	}
	// If the snapshot cannot be decoded, err skips the steps that need it, and is handled at the end.
	state, highWatermark, err := decodeRecovered(rec, at.Now)
	p.Replica = *replica.New(rec.View.Start(), rec.View.End(), highWatermark, epochsOf(rec.View))
	if err == nil {
		p.Producers, t.maintenance.hasUnpacked = state, true
		replayProducers(&p.Producers, rec.View, rec.After, p.Replica.HighWatermark(), at.Now)
		t.propagateHighWatermark(p)
	}
	if err == nil && len(rec.After) > 0 {
		// The replay has dated these batches at.Now. Have the next checkpoint save a new snapshot, or every restart
		// would date them anew and so postpone their producers' expiry.
		t.catalog.MarkChanged(p)
	}
	if rec.TailLost {
		p.Log(out, slog.LevelWarn, "truncated records that were not synced before a crash",
			slog.Int64("offset", int64(rec.View.End())))
	}
	if rec.Unread {
		t.catalog.DirOf(p).Unreadable = append(t.catalog.DirOf(p).Unreadable, p)
	}
	t.repairer.CheckRecovered(p, rec, err, at, out)
}

func epochsOf(v storage.View) []replica.EpochStart {
	return append([]replica.EpochStart(nil), v.Epochs()...)
}

func batchOf(b storage.BatchInfo) producer.Batch {
	info := producer.Batch{
		ID: b.ProducerID, Epoch: b.ProducerEpoch, First: b.BaseSequence,
		Last: b.BaseSequence.Add(int32(b.LastOffset - b.BaseOffset)), Base: b.BaseOffset, Next: b.LastOffset + 1,
		Transactional: b.Transactional, IsMarker: b.IsMarker, Marker: b.Marker,
	}
	if b.Attributes&record.LogAppendTimeAttribute != 0 {
		info.AppendTime = b.MaxTimestamp
	}
	return info
}

// replayProducers brings a restored producer state up to the log end by applying after, the batches that follow its
// snapshot.
//
// The snapshot may include appends that later failed or were truncated, so everything from the start of after
// is undone first. The transactions that compaction has resolved are dropped next. The high watermark is
// advanced before each batch, which lets the state discard old batches as it goes.
func replayProducers(s *producer.State, log storage.View, after []storage.BatchInfo, highWatermark record.Offset, now clock.Instant) {
	end := log.End()
	if len(after) > 0 {
		end = after[0].BaseOffset
	}
	s.Truncate(end)
	s.Compacted(log.Compaction().Clean)
	for _, b := range after {
		s.SetHighWatermark(min(b.BaseOffset, highWatermark))
		s.Add(batchOf(b), now)
	}
	s.SetHighWatermark(highWatermark)
}

// ReplayedHash returns the hash of the producer state that results from recovering rec, for comparison with
// Status.ProducerHash.
func ReplayedHash(rec *storage.RecoveredLog) (uint64, error) {
	state, highWatermark, err := decodeRecovered(rec, 0)
	if err != nil {
		return 0, err
	}
	replayProducers(&state, rec.View, rec.After, highWatermark, 0)
	return state.Hash(rec.View.End()), nil
}
