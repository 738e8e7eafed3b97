package partition

import (
	"log/slog"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/producer"
	"github.com/pawlbroker/pawl/broker/replica"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file initialises a partition from the log that the store has recovered at startup.
//
// The high watermark and the producer state (package producer) are not stored with every append. Each
// checkpoint saves them in a snapshot (snapshot.go). The store returns the last snapshot and the headers of
// the batches that were appended after it (rec.After), and replaying those brings the producer state up to
// date.

// initFromLog initialises p from its recovered log. If the log is corrupt or its snapshot cannot be decoded, the
// partition starts offline, and so rejects all requests.
func (t *Table) initFromLog(p *Partition, rec *storage.RecoveredLog, at Moment, out *Out) {
	p.view = rec.View
	// If the snapshot cannot be decoded, err skips the steps that need it, and is handled at the end.
	state, highWatermark, err := decodeSnapshot(rec.Snapshot, at.Now)
	p.replica = *replica.New(rec.View.Start(), rec.View.End(), highWatermark, epochsOf(rec.View))
	if err == nil {
		p.producers = state
		replayProducers(&p.producers, rec.View, rec.After, p.replica.HighWatermark(), at.Now)
		t.propagateHighWatermark(p)
		t.raiseProducerIDFloor(p)
	}
	if err == nil && len(rec.After) > 0 {
		// The replay has dated these batches at.Now. Have the next checkpoint save a new snapshot, or every restart
		// would date them anew and so postpone their producers' expiry.
		t.markChanged(p)
	}
	if rec.TailLost {
		attrs := append(p.attrs(), slog.Int64("offset", int64(rec.View.End())))
		out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "truncated records that were not synced before a crash", Attrs: attrs})
	}
	// Unread means that reading the log failed with an I/O error, so it may be intact. Until that is
	// resolved, the store removes no file in this directory; see directory.fileRemovalBlocked.
	if rec.Unread {
		t.dirOf(p).unreadable = append(t.dirOf(p).unreadable, p)
	}
	// A log that `pawl recover logs` has rebuilt may lack committed records, and starts offline; see
	// salvaged.go.
	if err == nil && p.keepOfflineIfSalvaged(rec, out) {
		t.repairer.requireRecopy(p, p.offlineErr, at) // copying ranges cannot repair it
		return
	}
	// A log that only lacks some bytes can be repaired with ranges from other replicas, and is offline until
	// then. After any other corruption it must be copied again whole, which takeOfflineForRecopy arranges.
	if rec.Incomplete && err == nil {
		t.repairer.addSuspect(p, p.wholeLog(), rec.Damage, at) // queues the log for inspection and repair
		t.takeOffline(p, rec.Damage, at, out)
	} else if rec.Damage != nil {
		err = rec.Damage
	}
	if err != nil {
		t.takeOfflineForRecopy(p, err, at, out)
	}
}

// maxProducerIDSkip bounds how far ProducerIDFloor exceeds the allocated ids, since a client can
// write any id.
const maxProducerIDSkip = 1 << 20

// ProducerIDFloor returns the lowest producer id that may be given out. It is 0 unless a recovered
// log has ids that the metadata has not allocated, which means that the metadata is from a backup.
func (t *Table) ProducerIDFloor() record.ProducerID { return t.producerIDFloor }

// raiseProducerIDFloor raises producerIDFloor above the ids in p that the metadata has not allocated.
func (t *Table) raiseProducerIDFloor(p *Partition) {
	next := t.image.NextProducerID()
	for _, a := range p.producers.Active() {
		if a.ID >= next && a.ID-next < maxProducerIDSkip {
			t.producerIDFloor = max(t.producerIDFloor, a.ID+1)
		}
	}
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
	state, highWatermark, err := decodeSnapshot(rec.Snapshot, 0)
	if err != nil {
		return 0, err
	}
	replayProducers(&state, rec.View, rec.After, highWatermark, 0)
	return state.Hash(rec.View.End()), nil
}
