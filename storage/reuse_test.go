package storage_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Batches of this size put the 45th one's offset at the end of a sector, and its CRC in the next.
const (
	reuseBatchBytes   = 500
	batchesPerSegment = 50
)

// retainedLog is a log under retention whose batches have one size, so that each overwrites an older one exactly.
type retainedLog struct {
	t       *testing.T
	disk    *simdisk.Disk
	store   *storage.Store
	id      storage.LogID
	policy  storage.ReusePolicy
	batches []record.Batch // every one that was written, by offset
	now     record.Timestamp
}

func newRetainedLog(t *testing.T) *retainedLog {
	l := &retainedLog{t: t, disk: simdisk.New(), policy: storage.ReusePolicy{MaxAge: time.Minute, MaxBytes: math.MaxInt64}}
	l.open()
	return l
}

func (l *retainedLog) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *retainedLog) open() {
	l.t.Helper()
	var err error
	l.store, _, err = storage.Open(vfs.NewCache(l.disk, 100), storage.DefaultConfig())
	l.must(err)
}

func (l *retainedLog) view() storage.View {
	v, err := l.store.View(l.id)
	l.must(err)
	return v
}

// append writes n batches with one commit.
func (l *retainedLog) append(n int) error {
	w := storage.Write{Log: l.id, SegmentBytes: batchesPerSegment * reuseBatchBytes, AppendTime: record.NoTimestamp}
	for range n {
		l.now++
		offset := record.Offset(len(l.batches))
		value := binary.BigEndian.AppendUint64(make([]byte, reuseBatchBytes-78), uint64(offset))
		b := record.NewBuilder().Append(l.now, nil, value).Build(record.Options{})
		if len(b) != reuseBatchBytes {
			l.t.Fatalf("a batch has %d bytes", len(b))
		}
		b.Assign(offset, 0)
		w.Batches = append(w.Batches, b)
		l.batches = append(l.batches, b)
	}
	return l.store.Commit([]storage.Write{w})[0].Err
}

func (l *retainedLog) checkpoint() {
	l.t.Helper()
	l.store.SetCheckpointOptions(storage.CheckpointOptions{Reuse: l.policy})
	l.must(errors.Join(l.store.BeginCheckpoint(nil), l.store.FinishCheckpoint()))
}

// expireFirst fills two segments and deletes the first. before runs in between.
func (l *retainedLog) expireFirst(before func()) {
	l.t.Helper()
	l.must(l.append(2 * batchesPerSegment))
	before()
	_, err := l.store.RaiseStart(l.id, batchesPerSegment, nil)
	l.must(err)
	l.checkpoint()
}

// newSpareLog returns a log whose next append goes to a spare.
func newSpareLog(t *testing.T) *retainedLog {
	l := newRetainedLog(t)
	l.expireFirst(func() {})
	l.wantFiles(1, 0)
	return l
}

func (l *retainedLog) filesWith(suffix string) (names []string) {
	for _, f := range l.disk.Files() {
		if strings.HasSuffix(f.Name, suffix) {
			names = append(names, f.Name)
		}
	}
	return names
}

func (l *retainedLog) wantFiles(spares, markers int) {
	l.t.Helper()
	if s, m := l.filesWith(".spare"), l.filesWith(".reused"); len(s) != spares || len(m) != markers {
		l.t.Fatalf("spares %v and markers %v, want %d and %d", s, m, spares, markers)
	}
}

// wantNoDeletedData checks that no segment or spare has a batch of the first segment.
func (l *retainedLog) wantNoDeletedData() {
	l.t.Helper()
	l.wantFiles(0, 0)
	for name, data := range l.disk.Contents() {
		if strings.HasPrefix(name, "logs/") && bytes.Contains(data, l.batches[batchesPerSegment-1]) {
			l.t.Errorf("%s has a deleted batch", name)
		}
	}
	if status := l.store.ReuseStatus(); status.Bytes != 0 {
		l.t.Errorf("status is %+v", status)
	}
}

// wantIntact checks that the log reads as it was written.
func (l *retainedLog) wantIntact() {
	l.t.Helper()
	v := l.view()
	for offset := v.Start(); offset < v.End(); offset++ {
		got, err := v.ReadBatches(offset, 1)
		if err != nil || !bytes.Equal(got[0], l.batches[offset]) {
			l.t.Fatalf("offset %d differs: %v", offset, err)
		}
	}
}

func TestExpiredSegmentIsOverwritten(t *testing.T) {
	l := newSpareLog(t)
	l.must(l.append(batchesPerSegment / 2))
	l.wantFiles(0, 1)
	if status := l.store.ReuseStatus(); status.Bytes != batchesPerSegment/2*reuseBatchBytes {
		t.Errorf("status is %+v", status)
	}
	l.wantIntact()

	var dump strings.Builder
	files := l.view().Files()
	l.must(storage.Dump(l.disk, files[len(files)-1], &dump, nil))
	if got := strings.Count(dump.String(), "offsets="); got != batchesPerSegment/2 {
		t.Errorf("the dump shows %d batches:\n%s", got, &dump)
	}
}

func TestSegmentsThatBeginTogetherShareTheSyncOfTheirMarkers(t *testing.T) {
	syncsFor := func(segments int) int64 {
		l := newRetainedLog(t)
		l.must(l.append((segments + 1) * batchesPerSegment))
		_, err := l.store.RaiseStart(l.id, record.Offset(segments*batchesPerSegment), nil)
		l.must(err)
		l.checkpoint()
		l.wantFiles(segments, 0)
		before := l.disk.Stats().Syncs
		l.must(l.append(segments * batchesPerSegment))
		l.wantFiles(0, segments)
		l.wantIntact()
		return l.disk.Stats().Syncs - before
	}
	if one, four := syncsFor(1), syncsFor(4); four != one {
		t.Errorf("reusing four files takes %d syncs, and one file %d", four, one)
	}
}

func TestDeletedDataIsReleased(t *testing.T) {
	releases := map[string]func(*retainedLog){
		"age":   func(l *retainedLog) { l.policy.Now += l.policy.MaxAge; l.checkpoint() },
		"space": func(l *retainedLog) { l.policy.MaxBytes = 1; l.checkpoint() },
		"off":   func(l *retainedLog) { l.policy = storage.ReusePolicy{}; l.checkpoint() },
		"close": func(l *retainedLog) { l.must(l.store.Close(nil)) },
		"delete": func(l *retainedLog) {
			l.must(l.store.Delete(l.id))
			l.checkpoint()
		},
		"truncate": func(l *retainedLog) {
			_, err := l.store.Truncate(l.id, 2*batchesPerSegment-1)
			l.must(err)
			l.checkpoint()
		},
		"restart": func(l *retainedLog) {
			l.disk = l.disk.Kill()
			l.open()
			l.wantIntact()
			l.checkpoint()
		},
	}
	for name, release := range releases {
		for _, appended := range []int{0, 2} { // from a spare, and from a stale tail
			t.Run(name, func(t *testing.T) {
				l := newSpareLog(t)
				if appended > 0 {
					l.must(l.append(appended))
				}
				release(l)
				l.wantNoDeletedData()
			})
		}
	}
}

func TestFullDiskGetsSparesBack(t *testing.T) {
	l := newSpareLog(t)
	l.disk.SetCapacity(l.disk.Used())
	l.store.SetCheckpointOptions(storage.CheckpointOptions{})
	for range 2 { // the first attempt may be abandoned
		if err := errors.Join(l.store.BeginCheckpoint(nil), l.store.FinishCheckpoint()); err != nil && !errors.Is(err, storage.ErrNoSpace) {
			t.Fatal(err)
		}
	}
	l.wantNoDeletedData()
}

func TestIdleLogKeepsNoSpare(t *testing.T) {
	l := newRetainedLog(t)
	l.expireFirst(func() {
		l.checkpoint()
		l.policy.Now += l.policy.MaxAge
	})
	l.wantNoDeletedData()
}

func TestFileOnASocketIsNotReused(t *testing.T) {
	l := newRetainedLog(t)
	l.expireFirst(func() {
		r, err := l.view().Read(0, 1, 1)
		l.must(err)
		_ = vfs.WithOSFile(r.File, nil)
		l.disk.QueueOnSocket(r.File.Name(), r.Pos, r.Len, 1000)
	})
	l.wantNoDeletedData()
}

func TestRegionOfAReusedFileDisappears(t *testing.T) {
	l := newRetainedLog(t)
	var r storage.Region
	l.expireFirst(func() { r, _ = l.view().Read(0, 1, 1) })
	l.must(l.append(1))
	l.wantFiles(0, 1)
	if n, err := r.File.ReadAt(make([]byte, r.Len), r.Pos); n > 0 {
		t.Errorf("read %d bytes, %v", n, err)
	}
}

func TestOldTimestampEndsAReusedSegment(t *testing.T) {
	l := newSpareLog(t)
	l.must(l.append(1))
	l.now = 0
	l.must(l.append(1))
	if files := l.view().Files(); len(files) != 3 {
		t.Errorf("segments: %v", files)
	}
	l.disk = l.disk.Kill()
	if wrong, end := l.salvageWithoutMetadata(); wrong > 0 || end != record.Offset(len(l.batches)) {
		t.Errorf("%d wrong batches, end %d", wrong, end)
	}
}

// salvageWithoutMetadata removes the checkpoint and the journal, and counts the batches that a salvage then finds
// although they were never written at their offsets.
func (l *retainedLog) salvageWithoutMetadata() (wrong int, end record.Offset) {
	for _, name := range append(l.filesWith(".journal"), "checkpoint") {
		l.must(l.disk.Remove(name))
	}
	plan, err := storage.PlanSalvage(l.disk, storage.DefaultConfig(), nil)
	l.must(err)
	l.must(plan.Batches(&plan.Logs[0], func(_ string, b record.Batch) error {
		if offset := int(b.BaseOffset()); offset >= len(l.batches) || !bytes.Equal(b, l.batches[offset]) {
			wrong++
		}
		return nil
	}))
	return wrong, plan.Logs[0].End
}

// A power cut may keep the sector with a new batch's offset, and lose the one with its CRC. The stale batch at that
// position then has a valid CRC and the next offset.
func TestTornWriteDoesNotReviveAStaleBatch(t *testing.T) {
	revivedWithoutMarker := 0
	for seed := range uint64(60) {
		l := newSpareLog(t)
		l.must(l.append(40))
		l.checkpoint()
		l.must(l.append(8))
		crashed := l.disk.Crash(rand.New(rand.NewPCG(seed, 0))).Contents()

		l.disk = simdisk.New().Restore(crashed)
		l.open()
		l.wantIntact()

		l.disk = simdisk.New().Restore(crashed)
		if wrong, _ := l.salvageWithoutMetadata(); wrong > 0 {
			t.Fatalf("seed %d: %d stale batches were salvaged", seed, wrong)
		}

		l.disk = simdisk.New().Restore(crashed)
		l.must(l.disk.Remove(l.filesWith(".reused")[0]))
		wrong, _ := l.salvageWithoutMetadata()
		revivedWithoutMarker += wrong
	}
	if revivedWithoutMarker == 0 {
		t.Error("no seed has produced the hazard")
	}
}

// Wherever the power fails, a file that may have stale batches has its marker.
func TestReuseSurvivesAPowerCutAtEveryCall(t *testing.T) {
	for call, finished := int64(0), false; !finished; call++ {
		for seed := range uint64(8) {
			l := newSpareLog(t)
			l.disk.CutPowerAt(call, seed)
			acknowledged := len(l.batches)
			err := l.append(3)
			if err == nil {
				acknowledged = len(l.batches)
				l.store.SetCheckpointOptions(storage.CheckpointOptions{})
				err = errors.Join(l.store.BeginCheckpoint(nil), l.store.FinishCheckpoint())
			}
			finished = !l.disk.Crashed()
			l.disk = l.disk.Crash(rand.New(rand.NewPCG(seed, 1)))
			for name, data := range l.disk.Contents() {
				hasStale := strings.HasSuffix(name, ".log") && bytes.Contains(data, l.batches[batchesPerSegment-1])
				isMarked := slices.ContainsFunc(l.filesWith(".reused"), func(m string) bool { return strings.HasPrefix(m, strings.TrimSuffix(name, "log")) })
				if isOriginal := bytes.HasPrefix(data, l.batches[0]) && strings.Contains(name, ".00000000000000000000."); hasStale && !isMarked && !isOriginal {
					t.Fatalf("call %d, seed %d: %s has stale batches and no marker (%v)", call, seed, name, err)
				}
			}
			l.open()
			l.wantIntact()
			if end := l.view().End(); int(end) < acknowledged {
				t.Fatalf("call %d, seed %d: the log ends at %d, want %d", call, seed, end, acknowledged)
			}
			l.checkpoint()
			l.wantNoDeletedData()
		}
	}
}

func TestSalvageDoesNotSaveAStaleTail(t *testing.T) {
	l := newSpareLog(t)
	l.must(l.append(2))
	l.disk = l.disk.Kill()
	l.must(l.disk.Remove("checkpoint"))
	var err error
	l.store, _, err = storage.OpenOrSalvage(l.disk, storage.DefaultConfig())
	l.must(err)
	for name, data := range l.disk.Contents() {
		if strings.Contains(name, ".log") && bytes.Contains(data, l.batches[batchesPerSegment-1]) {
			t.Errorf("%s has a deleted batch", name)
		}
	}
}

func TestIncompleteLogDropsAnUncommittedReusedFile(t *testing.T) {
	l := newSpareLog(t)
	sealed := l.view().Files()[0]
	edits := l.store.Edit()
	edits.Roll(l.id)
	l.must(edits.Commit()[0].Err)
	l.store.SetCheckpointOptions(storage.CheckpointOptions{Reuse: l.policy})
	l.must(errors.Join(l.store.BeginCheckpoint([]storage.Snapshot{{Log: l.id}}), l.store.FinishCheckpoint()))
	l.store.Begin([]storage.Write{{Log: l.id, AppendTime: record.NoTimestamp, Batches: []record.Batch{batchAt(2*batchesPerSegment, nil, record.Options{})}}})
	l.wantFiles(0, 1)
	l.disk = l.disk.Kill()
	l.must(l.disk.Remove(sealed))
	l.open()
	l.wantNoDeletedData()
}

func TestRemovedSpareIsReplacedByANewFile(t *testing.T) {
	l := newSpareLog(t)
	l.must(l.disk.Remove(l.filesWith(".spare")[0]))
	l.must(l.append(1))
	l.wantIntact()
	l.wantNoDeletedData()
}
