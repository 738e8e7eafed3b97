package partition

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// A partition's snapshot is a version (1 byte), the high watermark (8) and the
// producer state. Version 1 is the producer state alone.
const (
	snapshotProducersOnlyVersion = 1
	snapshotVersion              = 2
	snapshotHeaderBytes          = 1 + 8
)

// Snapshots returns a snapshot of every partition in the first data directory that changed since the last call. Each
// describes its log after all appends submitted so far. A running node calls dirLogs.Snapshots instead, for each of
// its directories.
func (t *Table) Snapshots() []storage.Snapshot {
	snapshots := dirLogs{t.catalog.Dirs[0], t}.takeSnapshots()
	for i, s := range snapshots {
		snapshots[i] = storage.Snapshot{Log: s.Log, Data: s.Bytes()}
	}
	return snapshots
}

// Snapshots implements logdir.Logs.
func (d dirLogs) Snapshots(at EventTime) []storage.Snapshot {
	d.stampProducers(at)
	return d.takeSnapshots()
}

// takeSnapshots captures the changed partitions, sorted by log, and empties d.Changed.
func (d dirLogs) takeSnapshots() []storage.Snapshot {
	var snapshots []storage.Snapshot
	dirty := d.Changed
	d.Changed = d.Changed[:0]
	for _, p := range dirty {
		p.Saves &^= local.SnapshotQueued
		switch {
		case !p.IsOpen(): // it was dropped
		case p.Truncating || d.table.mover.HoldsJobs(p): // its producer state does not match its log
			p.Saves |= local.SnapshotQueued
			d.Changed = append(d.Changed, p)
		default:
			snapshots = append(snapshots, d.table.snapshotOf(p))
		}
	}
	clear(dirty[len(d.Changed):])
	slices.SortFunc(snapshots, func(a, b storage.Snapshot) int { //pawl:total-order by log, which is unique
		if a.Log.Topic != b.Log.Topic {
			return cmp.Compare(string(a.Log.Topic[:]), string(b.Log.Topic[:]))
		}
		return cmp.Compare(a.Log.Partition, b.Log.Partition)
	})
	return snapshots
}

// ChangedCount implements logdir.Logs.
func (d dirLogs) ChangedCount() int { return len(d.Changed) }

// MarkChanged implements logdir.Logs.
func (d dirLogs) MarkChanged(logs []storage.LogID) { d.table.Touch(logs) }

// Touch includes logs in the next Snapshots, after their checkpoint has failed.
func (t *Table) Touch(logs []storage.LogID) {
	for _, id := range logs {
		if p := t.catalog.Partition(id); p != nil {
			t.catalog.MarkChanged(p)
		}
	}
}

// snapshotOf captures the partition's state at the log end. The store encodes it, since there may be millions of producers.
func (t *Table) snapshotOf(p *local.Partition) storage.Snapshot {
	highWatermark, producers := p.Replica.HighWatermark(), p.Producers.Clone()
	return storage.Snapshot{Log: p.LogID(), EncodeParts: func() []storage.Part { return producers.SnapshotParts(encodeSnapshot(highWatermark, nil)) }}
}

// raiseStartJob returns the job that advances the log start offset to start. It stores the producer state of the batches
// that are about to be deleted, which can then no longer be rebuilt from the log.
func (t *Table) raiseStartJob(p *local.Partition, start record.Offset) job.RaiseStart {
	j, producers := job.RaiseStart{Log: p.LogID(), Start: start}, p.Producers.Clone()
	j.EncodeDeletedParts = func() []storage.Part { return producers.SnapshotPartsBelow(encodeSnapshot(start, nil), start) }
	return j
}

func encodeSnapshot(highWatermark record.Offset, producers []byte) []byte {
	out := make([]byte, 0, snapshotHeaderBytes+len(producers))
	out = append(out, snapshotVersion)
	out = binary.BigEndian.AppendUint64(out, uint64(highWatermark))
	return append(out, producers...)
}

// decodeSnapshot decodes a snapshot into the producer state and the high watermark. The latter is 0 for an empty
// snapshot, and for version 1. If the snapshot is in parts, b is the first.
func decodeSnapshot(b []byte, now clock.Instant, more ...storage.Part) (producer.State, record.Offset, error) {
	switch {
	case len(b) == 0 || b[0] == snapshotProducersOnlyVersion:
		state, err := producer.RestoreParts(b, more, now)
		return state, 0, err
	case b[0] != snapshotVersion || len(b) < snapshotHeaderBytes:
		return producer.State{}, 0, fmt.Errorf("%w: version %d in %d bytes", producer.ErrSnapshot, b[0], len(b))
	}
	state, err := producer.RestoreParts(b[snapshotHeaderBytes:], more, now)
	return state, record.Offset(binary.BigEndian.Uint64(b[1:])), err
}

// decodeRecovered is decodeSnapshot for a recovered log. A snapshot proves no commit of the batches that follow it. Its
// high watermark is above those if it was taken at a log start, below which the log has since been truncated.
// The watermark that the log has saved is usually newer than the snapshot's.
func decodeRecovered(rec *storage.RecoveredLog, now clock.Instant) (producer.State, record.Offset, error) {
	parts := rec.SnapshotParts
	if len(parts) == 0 {
		parts = []storage.Part{{Data: rec.Snapshot}}
	}
	state, highWatermark, err := decodeSnapshot(parts[0].Data, now, parts[1:]...)
	if len(rec.After) > 0 {
		highWatermark = min(highWatermark, max(rec.After[0].BaseOffset, rec.View.Start()))
	}
	return state, max(highWatermark, rec.Watermark), err
}
