package storage_test

import (
	"bytes"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

func newEmptyLog(t *testing.T) *keyedLog {
	l := newKeyedLog(t, 1)
	l.id.Partition++
	return l
}

func batchAt(offset record.Offset, value []byte, o record.Options) record.Batch {
	b := record.NewBuilder().Append(1000, []byte{byte(offset)}, value).Build(o)
	b.Assign(offset, 0)
	return b
}

func (l *keyedLog) appendBatches(batches ...record.Batch) {
	l.must(l.store.Commit([]storage.Write{{Log: l.id, SegmentBytes: 1 << 30, AppendTime: record.NoTimestamp, Batches: batches}})[0].Err)
}

// salvagedBytes returns the batches that a salvage finds.
func (l *keyedLog) salvagedBytes() (all []byte) {
	plan, err := storage.PlanSalvage(l.disk, l.cfg, func(id storage.LogID) bool { return id == l.id })
	l.must(err)
	l.must(plan.Batches(&plan.Logs[0], func(_ string, b record.Batch) error {
		all = append(all, b...)
		return nil
	}))
	return all
}

// The input of the compaction is still on disk, because no checkpoint has followed.
func TestSalvageDoesNotReviveAbortedRecords(t *testing.T) {
	l := newEmptyLog(t)
	marker := record.NewMarker(7, 0, record.Marker{}, 1000)
	marker.Assign(1, 0)
	l.appendBatches(batchAt(0, []byte("aborted"), record.Options{Producer: &record.Producer{ID: 7}, Transactional: true}), marker, batchAt(2, []byte("kept"), record.Options{}))
	l.must(errors.Join(l.roll(), l.checkpoint()))
	l.plan.Aborted = storage.AbortIndex{Entries: []storage.AbortedTxn{{Producer: 7, First: 0, Marker: 1}}}
	l.must(l.pass())
	output := l.view().Files()[0]
	l.disk = l.disk.Kill()
	l.disk.FlipBit(output, 30, 0)
	if got := l.salvagedBytes(); bytes.Contains(got, []byte("aborted")) || !bytes.Contains(got, []byte("kept")) {
		t.Errorf("salvaged %q", got)
	}
}

func TestSalvageIgnoresABatchInsideATornOne(t *testing.T) {
	l := newEmptyLog(t)
	first, forged := batchAt(0, []byte("real"), record.Options{}), slices.Concat(batchAt(5, nil, record.Options{}), batchAt(6, nil, record.Options{}))
	l.appendBatches(first, batchAt(1, append(forged, make([]byte, 2000)...), record.Options{}))
	name := l.view().Files()[0]
	l.disk = l.disk.Kill()
	f, err := l.disk.Open(name)
	l.must(err)
	l.must(errors.Join(f.Truncate(1024), l.disk.Remove("checkpoint")))
	if got := l.salvagedBytes(); !bytes.Equal(got, first) {
		t.Errorf("salvaged %d bytes, want the %d of the first batch", len(got), len(first))
	}
}

// The first batch loses only its last byte, a zero. The journal has the last batch, and any between them are lost.
func TestSalvageRestoresTheTrailingZerosOfATruncatedBatch(t *testing.T) {
	for lost := range record.Offset(2) {
		l := newEmptyLog(t)
		first, last := batchAt(0, []byte("first"), record.Options{}), batchAt(1+lost, []byte("last"), record.Options{})
		l.appendBatches(first)
		want := slices.Concat(first, last)
		if lost > 0 {
			l.appendBatches(batchAt(1, []byte("lost"), record.Options{}))
			want = first
		}
		l.must(l.checkpoint())
		l.appendBatches(last)
		name := l.view().Files()[0]
		l.disk = l.disk.Kill()
		f, err := l.disk.Open(name)
		l.must(err)
		l.must(f.Truncate(int64(len(first) - 1)))
		plan, err := storage.PlanSalvage(l.disk, l.cfg, nil)
		l.must(err)
		l.must(plan.Apply(storage.SalvageOptions{Accept: func(*storage.SalvagedLog) bool { return true }}))
		if got := l.disk.Contents()[name]; !bytes.Equal(got, want) {
			t.Errorf("%d batches lost: the segment has %d bytes, want %d", lost, len(got), len(want))
		}
	}
}

// A new segment with the missing one's name would be removed as obsolete.
func TestRepairedSplitSegmentSurvivesACheckpoint(t *testing.T) {
	r, source := newRepairReplica(t, 60, 30<<10, 1), newRepairReplica(t, 60, 30<<10, 1)
	_, err := r.store.RaiseStart(repairLog, 10, nil)
	r.must(err)
	_, err = splitStep(r.store, repairLog, 1<<20)
	r.must(err)
	r.changeFiles(func(r *repairReplica, segments []string) {
		r.must(errors.Join(r.disk.Remove(segments[0]), r.disk.Remove(strings.Replace(segments[0], ".log", ".index", 1))))
	})
	r.must(r.repairFrom(source))
	r.must(errors.Join(r.store.BeginCheckpoint(nil), r.store.FinishCheckpoint()))
	if _, err := r.disk.Open(r.view().Files()[0]); err != nil {
		t.Error(err)
	}
}

// The checkpoint and the newest journal file are lost, which leaves an older file that was kept for reuse.
func TestSalvagePrefersCompactedSegmentsToAnOutdatedJournal(t *testing.T) {
	l := newEmptyLog(t)
	appendValue := func(offset record.Offset, value string) {
		b := record.NewBuilder().Append(1000, []byte("key"), []byte(value)).Build(record.Options{})
		b.Assign(offset, 0)
		l.appendBatches(b)
	}
	appendValue(0, "replaced")
	before := l.disk.Contents()
	l.must(l.checkpoint())
	appendValue(1, "latest")
	l.must(errors.Join(l.roll(), l.pass(), l.checkpoint()))

	isJournal := func(name string, _ []byte) bool { return strings.HasSuffix(name, ".journal") }
	files := l.disk.Contents()
	delete(files, "checkpoint")
	maps.DeleteFunc(files, isJournal)
	for name, data := range before {
		if isJournal(name, data) {
			files[name] = data
		}
	}
	l.disk = simdisk.New().Restore(files)
	if got := l.salvagedBytes(); bytes.Contains(got, []byte("replaced")) || !bytes.Contains(got, []byte("latest")) {
		t.Errorf("salvaged %q", got)
	}
}

// A batch that recovery has discarded must stay so after a power loss, since another one may have its offset by then.
// That holds also if an earlier recovery was killed at any of its calls.
func TestSalvageDoesNotReviveADiscardedBatch(t *testing.T) {
	const crashesPerCall = 16
	for i, completed := 0, 0; completed < 3*crashesPerCall; i++ {
		l := newEmptyLog(t)
		first := batchAt(0, []byte("first"), record.Options{})
		l.appendBatches(first)
		name, pos, open := l.view().Files()[0], len(first), (*simdisk.Disk).Open
		if i%2 == 1 { // the batch began a segment
			name, pos, open = strings.Replace(name, "0.0.log", "1.0.log", 1), 0, (*simdisk.Disk).Create
		}
		l.must(l.checkpoint())
		l.disk = l.disk.Kill()
		f, err := open(l.disk, name)
		l.must(err)
		_, err = f.WriteAt(batchAt(1, []byte("discarded"), record.Options{}), int64(pos))
		l.must(errors.Join(err, f.Sync(), l.disk.SyncDir("logs")))
		l.disk.CutPowerAt(int64(i/crashesPerCall), 0)
		if _, _, err = storage.Open(l.disk, l.cfg); err == nil {
			completed++
		} else if !errors.Is(err, simdisk.ErrCrashed) {
			t.Fatal(err)
		}
		l.disk = l.disk.Kill()
		l.store, _, err = storage.Open(l.disk, l.cfg)
		l.must(err)
		l.appendBatches(batchAt(1, []byte("committed"), record.Options{}))

		files := l.disk.Crash(rand.New(rand.NewPCG(uint64(i), 0))).Contents()
		maps.DeleteFunc(files, func(name string, _ []byte) bool { return strings.HasPrefix(name, "journal/") })
		l.disk = simdisk.New().Restore(files)
		if bytes.Contains(l.salvagedBytes(), []byte("discarded")) {
			t.Errorf("crash %d: the discarded batch of %s is back", i, name)
		}
	}
}
