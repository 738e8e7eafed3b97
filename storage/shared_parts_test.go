package storage_test

import (
	"bytes"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

const idleBytes = 100_000

// idleSnapshot returns a snapshot with a large shared part.
func idleSnapshot(header string) []storage.Part {
	return []storage.Part{{Data: []byte(header)}, storage.SharedPart(bytes.Repeat([]byte{'i'}, idleBytes)), {Data: []byte("live")}}
}

func joined(parts []storage.Part) []byte {
	return storage.Snapshot{EncodeParts: func() []storage.Part { return parts }}.Bytes()
}

// newSharingLog returns a store whose first log has ten records. It has a base, and then a pending checkpoint with an idleSnapshot.
func newSharingLog(t *testing.T) *manyLogs { return newLogWithSnapshot(t, idleSnapshot("latest")) }

func newLogWithSnapshot(t *testing.T, snapshot []storage.Part) *manyLogs {
	m := newManyLogs(t, 2)
	m.store.SetCheckpointOptions(storage.CheckpointOptions{MinBaseBytes: 1})
	for offset := range record.Offset(8) {
		m.append(0, 2+offset)
	}
	m.beginWith(snapshot)
	return m
}

func (m *manyLogs) beginWith(parts []storage.Part) {
	if err := m.store.BeginCheckpoint([]storage.Snapshot{{EncodeParts: func() []storage.Part { return parts }}}); err != nil {
		m.t.Fatal(err)
	}
}

func (m *manyLogs) finish() {
	if err := m.store.FinishCheckpoint(); err != nil {
		m.t.Fatal(err)
	}
}

// rebase finishes the pending checkpoint, and makes its shared parts those of the base.
func (m *manyLogs) rebase() {
	m.finish()
	m.checkpoint()
	m.checkpoint()
}

func (m *manyLogs) raiseStart(start record.Offset) (journaledBytes int) {
	e := m.store.Edit()
	journaledBytes = e.RaiseStartInParts(storage.LogID{}, start, idleSnapshot("start"))
	if err := e.Commit()[0].Err; err != nil {
		m.t.Fatal(err)
	}
	return journaledBytes
}

// wantStartSnapshot checks the snapshot at the log start of a disk, which a truncation makes the latest.
func wantStartSnapshot(t *testing.T, disk *simdisk.Disk, want []byte) {
	t.Helper()
	store, recovered, err := storage.OpenOrSalvage(disk, storage.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	got := recovered.Logs[len(recovered.Logs)-1].Snapshot // a salvage adds a placeholder before it
	if recovered.SalvageCause == nil {
		if _, err := store.Truncate(storage.LogID{}, 9); err != nil {
			t.Fatal(err)
		}
		got, _, _ = store.Since(storage.LogID{}, 5)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("the snapshot at the log start has %d bytes, want %d", len(got), len(want))
	}
}

func TestSharedPartIsWrittenOnce(t *testing.T) {
	m := newSharingLog(t)
	m.rebase()
	before := m.disk.Stats().BytesWritten
	m.raiseStart(1)
	m.beginWith(idleSnapshot("later"))
	m.raiseStart(2)
	m.finish()
	m.raiseStart(3)
	if written := m.disk.Stats().BytesWritten - before; written > idleBytes {
		t.Errorf("three deletions and a checkpoint wrote %d bytes", written)
	}
	wantStartSnapshot(t, m.disk.Kill(), joined(idleSnapshot("start")))
}

func TestEachFormOfSnapshotIsSaved(t *testing.T) {
	large := bytes.Repeat([]byte{'l'}, 1<<20) // too large to be merged with the part before it
	parts := append(idleSnapshot("parts"), storage.Part{Data: large})
	for _, s := range []storage.Snapshot{
		{Data: []byte("data")}, {EncodeParts: func() []storage.Part { return parts }},
	} {
		m := newSharingLog(t)
		m.finish()
		if err := m.store.BeginCheckpoint([]storage.Snapshot{s}); err != nil {
			t.Fatal(err)
		}
		m.finish()
		_, recovered, err := storage.Open(m.disk.Kill(), storage.DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		if got, want := recovered.Logs[0].Snapshot, s.Bytes(); len(want) == 0 || !bytes.Equal(got, want) {
			t.Errorf("the snapshot has %d bytes, want %d", len(got), len(want))
		}
	}
}

func TestJournalDoesNotReferToAPendingCheckpoint(t *testing.T) {
	m := newSharingLog(t)
	m.raiseStart(1)
	_, _, err := storage.Open(m.disk.Kill(), storage.DefaultConfig())
	if err != nil {
		t.Error(err)
	}
}

func TestJournalDoesNotReferToAnotherStore(t *testing.T) {
	from, to := newSharingLog(t), newManyLogs(t, 2)
	from.rebase()
	from.raiseStart(1)
	for offset := range record.Offset(8) {
		to.append(0, 2+offset)
	}
	export, err := from.store.Export(storage.LogID{})
	if err == nil {
		_, err = to.store.Import(storage.LogID{}, export)
	}
	if err != nil {
		t.Fatal(err)
	}
	to.raiseStart(2)
	if _, _, err := storage.Open(to.disk.Kill(), storage.DefaultConfig()); err != nil {
		t.Error(err)
	}
}

func TestSalvageKeepsTheSharedPartsThatRemain(t *testing.T) {
	const base = "checkpoint.base"
	whole := joined(idleSnapshot("start"))
	for name, c := range map[string]struct {
		file   string
		damage func(files simdisk.Contents, older []byte)
		want   []byte
	}{
		"corrupt checkpoint": {"checkpoint", func(files simdisk.Contents, _ []byte) { files["checkpoint"][30]++ }, whole},
		"corrupt base":       {base, func(files simdisk.Contents, _ []byte) { files[base][30]++ }, []byte("startlive")},
		"missing base":       {base, func(files simdisk.Contents, _ []byte) { delete(files, base) }, []byte("startlive")},
		"older base":         {base, func(files simdisk.Contents, older []byte) { files[base] = older }, whole},
	} {
		t.Run(name, func(t *testing.T) {
			m := newSharingLog(t)
			m.rebase()
			older := slices.Clone(m.disk.Contents()[base])
			m.store.SetCheckpointOptions(storage.CheckpointOptions{})
			m.checkpoint()
			m.store.SetCheckpointOptions(storage.CheckpointOptions{MinBaseBytes: 1})
			m.checkpoint()
			m.checkpoint()
			m.raiseStart(1)
			files := m.disk.Contents()
			c.damage(files, older)
			disk := simdisk.New().Restore(files)
			var d *storage.CorruptionError
			if _, _, err := storage.Open(disk, storage.DefaultConfig()); !errors.As(err, &d) || d.File != c.file {
				t.Fatalf("open: %v", err)
			}
			// The plan warns of forgotten producers in a log with deleted records and an unknown start.
			plan, err := storage.PlanSalvage(disk, storage.DefaultConfig(), nil)
			must(t, err)
			if l := plan.Logs[0]; !l.StartUnknown || l.Start == 0 {
				t.Errorf("the plan has the start %d, unknown: %t", l.Start, l.StartUnknown)
			}
			wantStartSnapshot(t, disk, c.want)
		})
	}
}

func TestChangedLogLeavesItsSegmentsAndEpochsToTheBase(t *testing.T) {
	const segments = 2000
	m := newManyLogs(t, 2)
	appendSegment := func(offset record.Offset) {
		b := batchAt(offset, nil, record.Options{})
		b.Assign(offset, record.LeaderEpoch(offset))
		if err := m.store.Commit([]storage.Write{{SegmentBytes: 1, AppendTime: record.NoTimestamp, Batches: []record.Batch{b}}})[0].Err; err != nil {
			t.Fatal(err)
		}
	}
	for offset := range record.Offset(segments) {
		appendSegment(2 + offset)
	}
	m.store.SetCheckpointOptions(storage.CheckpointOptions{MinBaseBytes: 1})
	m.checkpoint()
	m.checkpoint()
	full := m.store.CheckpointBytes()
	appendSegment(2 + segments)
	want, err := m.store.RaiseStart(storage.LogID{}, 100, nil)
	if err = errors.Join(err, m.store.SaveWatermarks([]storage.Watermark{{Offset: 150}}, false)); err != nil {
		t.Fatal(err)
	}
	m.checkpoint()
	if got := m.store.CheckpointBytes(); got > full/10 {
		t.Errorf("the checkpoint has %d bytes, and a full one %d", got, full)
	}
	_, recovered, err := storage.Open(m.disk.Kill(), storage.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	got := recovered.Logs[0]
	if got.Corruption != nil || got.View.End() != want.End() || !slices.Equal(got.View.Epochs(), want.Epochs()) || got.Watermark != 150 {
		t.Errorf("recovered a log that ends at %d, with the watermark %d and the damage %v", got.View.End(), got.Watermark, got.Corruption)
	}
}

func TestEmptySnapshotIsNotAMissingOne(t *testing.T) {
	m := newSharingLog(t)
	m.finish()
	if err := m.store.BeginCheckpoint([]storage.Snapshot{{Data: []byte{}}}); err != nil {
		t.Fatal(err)
	}
	m.finish()
	_, recovered, err := storage.Open(m.disk.Kill(), storage.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	if got := recovered.Logs[0].Snapshot; got == nil || len(got) > 0 {
		t.Errorf("recovered the snapshot %#v", got)
	}
}

func TestJournalThatRefersToAMissingPartIsCorrupt(t *testing.T) {
	m, other := newSharingLog(t), newLogWithSnapshot(t, []storage.Part{storage.SharedPart(bytes.Repeat([]byte{'o'}, idleBytes))})
	m.rebase()
	m.raiseStart(1)
	other.rebase()
	files := m.disk.Contents()
	for _, name := range []string{"checkpoint", "checkpoint.base"} {
		files[name] = other.disk.Contents()[name]
	}
	_, _, err := storage.Open(simdisk.New().Restore(files), storage.DefaultConfig())
	if d := new(*storage.CorruptionError); !errors.As(err, d) || !strings.Contains((*d).What, "lacks a part") {
		t.Errorf("open: %v", err)
	}
}

func TestStartOutsideALogJournalsNoSnapshot(t *testing.T) {
	m := newSharingLog(t)
	m.raiseStart(2)
	for name, c := range map[string]struct {
		partition int32
		start     record.Offset
		want      error
	}{
		"an unknown log":    {9, 3, storage.ErrUnknownLog},
		"beyond the end":    {0, 11, storage.ErrOutOfRange},
		"the current start": {0, 2, nil},
	} {
		e := m.store.Edit()
		journaledBytes := e.RaiseStartInParts(storage.LogID{Partition: c.partition}, c.start, idleSnapshot("start"))
		if err := e.Commit()[0].Err; journaledBytes != 0 || !errors.Is(err, c.want) {
			t.Errorf("%s: journaled %d bytes, with the error %v", name, journaledBytes, err)
		}
	}
}
