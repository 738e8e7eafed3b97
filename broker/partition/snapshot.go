package partition

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/producer"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// A snapshot is the state of a partition that the store saves with its log, so that a restart need not read the whole
// log. Each checkpoint of a data directory takes new snapshots of the partitions that have changed.

// A partition's snapshot is a version (1 byte), the high watermark (8) and the
// producer state. Version 1 is the producer state alone.
const (
	snapshotProducersOnlyVersion = 1
	snapshotVersion              = 2
	snapshotHeaderBytes          = 1 + 8
)

// markChanged includes a partition in the next checkpoint of its directory.
func (t *Table) markChanged(p *Partition) {
	if !p.dirty {
		d := t.dirOf(p)
		p.dirty = true
		d.changed = append(d.changed, p)
	}
}

// Snapshots returns a snapshot of every partition in the first data directory that changed since the last call. Each
// describes its log after all appends submitted so far. A running node calls directory.Snapshots instead, for each of
// its directories.
func (t *Table) Snapshots() []storage.Snapshot { return t.dirs[0].takeSnapshots() }

// Snapshots implements logdir.Logs. It first stores the wall time of each producer's last write in the producer state,
// so that the snapshots include it.
func (d *directory) Snapshots(at Moment) []storage.Snapshot {
	d.stampProducers(at)
	return d.takeSnapshots()
}

// takeSnapshots encodes the changed partitions, sorted by log, and empties d.changed. A partition stays in it for the
// next checkpoint while a truncation is outstanding, or a move to another directory holds back its disk jobs.
func (d *directory) takeSnapshots() []storage.Snapshot {
	var snapshots []storage.Snapshot
	dirty := d.changed
	d.changed = d.changed[:0]
	for _, p := range dirty {
		p.dirty = false
		switch {
		case !d.table.stillOpen(p): // it was dropped
		case p.truncating || d.table.mover.holdsJobs(p): // its producer state does not match its log
			p.dirty = true
			d.changed = append(d.changed, p)
		default:
			snapshots = append(snapshots, storage.Snapshot{Log: p.logID(), Data: p.snapshot()})
		}
	}
	clear(dirty[len(d.changed):])
	slices.SortFunc(snapshots, func(a, b storage.Snapshot) int { //pawl:total-order by log, which is unique
		if a.Log.Topic != b.Log.Topic {
			return cmp.Compare(string(a.Log.Topic[:]), string(b.Log.Topic[:]))
		}
		return cmp.Compare(a.Log.Partition, b.Log.Partition)
	})
	return snapshots
}

// ChangedLogs returns about how many snapshots the next call of Snapshots takes.
func (t *Table) ChangedLogs() int { return t.dirs[0].ChangedCount() }

// ChangedCount implements logdir.Logs.
func (d *directory) ChangedCount() int { return len(d.changed) }

// MarkChanged implements logdir.Logs.
func (d *directory) MarkChanged(logs []storage.LogID) { d.table.Touch(logs) }

// Touch includes logs in the next Snapshots, after their checkpoint has failed.
func (t *Table) Touch(logs []storage.LogID) {
	for _, id := range logs {
		if p := t.partition(id); p != nil {
			t.markChanged(p)
		}
	}
}

// snapshot encodes the partition's state at the log end.
func (p *Partition) snapshot() []byte {
	return encodeSnapshot(p.replica.HighWatermark(), p.producers.Snapshot())
}

// snapshotBelow encodes the snapshot to store when the log start offset advances to start: the producer state of
// the batches that are about to be deleted.
func (p *Partition) snapshotBelow(start record.Offset) []byte {
	return encodeSnapshot(start, p.producers.SnapshotBelow(start))
}

func encodeSnapshot(highWatermark record.Offset, producers []byte) []byte {
	out := make([]byte, 0, snapshotHeaderBytes+len(producers))
	out = append(out, snapshotVersion)
	out = binary.BigEndian.AppendUint64(out, uint64(highWatermark))
	return append(out, producers...)
}

// decodeSnapshot decodes a snapshot into the producer state and the high watermark. The latter is 0 for an empty
// snapshot, and for version 1.
func decodeSnapshot(b []byte, now clock.Instant) (producer.State, record.Offset, error) {
	switch {
	case len(b) == 0 || b[0] == snapshotProducersOnlyVersion:
		state, err := producer.Restore(b, now)
		return state, 0, err
	case b[0] != snapshotVersion || len(b) < snapshotHeaderBytes:
		return producer.State{}, 0, fmt.Errorf("%w: version %d in %d bytes", producer.ErrSnapshot, b[0], len(b))
	}
	state, err := producer.Restore(b[snapshotHeaderBytes:], now)
	return state, record.Offset(binary.BigEndian.Uint64(b[1:])), err
}
