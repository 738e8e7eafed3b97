package storage_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/internal/testutil/statetest"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// savedState models what a log holds beside its batches: the watermark and the two partition snapshots. Each batch has
// one record, and every change is durable.
type savedState struct {
	*statetest.Case
	disk    *simdisk.Disk
	store   *storage.Store
	options storage.CheckpointOptions

	start, end, watermark, snapshotEnd record.Offset
	snapshot, startSnapshot            []storage.Part
}

func savedStateConfig() storage.Config {
	return storage.Config{LargeAppend: 300, JournalFileBytes: 4096, IndexIntervalBytes: 150}
}

func TestGeneratedSavedStateSurvivesMovesAndSalvages(t *testing.T) {
	statetest.Check(t, 2, func(c *statetest.Case) {
		s := &savedState{Case: c, options: storage.CheckpointOptions{MinBaseBytes: c.Int64N(2)}}
		s.use(simdisk.New())
		s.append()
		s.saveWatermark()
		c.Run(25, s.check,
			statetest.Do("append", 6, s.append),
			statetest.Do("save a watermark", 3, s.saveWatermark),
			statetest.Do("checkpoint", 3, s.checkpoint),
			statetest.Do("raise the start", 2, s.raiseStart),
			statetest.Do("truncate", 2, s.truncate),
			statetest.Do("reset", 1, s.reset),
			statetest.Do("restart", 1, func() { s.use(s.disk.Crash(s.Rand)) }),
			statetest.Do("move", 2, s.move),
			statetest.Do("salvage", 2, s.salvage),
			statetest.Do("damage a copy", 2, s.checkDamagedCopy),
		)
	}, "start snapshot in use", "incomplete log", "corrupt log", "corrupt log that ends below its watermark")
}

func (s *savedState) must(err error) {
	s.Helper()
	s.Require(err == nil, "%v", err)
}

func (s *savedState) open(disk *simdisk.Disk) (*storage.Store, storage.RecoveredLog) {
	store, recovered, err := storage.Open(disk, savedStateConfig())
	s.must(err)
	store.SetCheckpointOptions(s.options)
	if len(recovered.Logs) == 0 {
		return store, storage.RecoveredLog{}
	}
	return store, recovered.Logs[0]
}

func (s *savedState) use(disk *simdisk.Disk) {
	s.disk = disk
	s.store, _ = s.open(disk)
}

// drawSnapshot returns parts that are so short that they often repeat.
func (s *savedState) drawSnapshot() []storage.Part {
	parts := make([]storage.Part, 1+s.IntN(5))
	for i := range parts {
		parts[i].Data = bytes.Repeat([]byte{'a' + byte(s.IntN(2))}, 1+s.IntN(2))
		if s.OneIn(2) {
			parts[i] = storage.SharedPart(parts[i].Data)
		}
	}
	return parts
}

func (s *savedState) write(batches ...record.Batch) storage.Write {
	return storage.Write{Batches: batches, SegmentBytes: 900, AppendTime: record.NoTimestamp}
}

func (s *savedState) append() {
	b := batchAt(s.end, make([]byte, statetest.Pick(s.Case, 10, 400)), record.Options{})
	s.must(s.store.Commit([]storage.Write{s.write(b)})[0].Err)
	s.end++
}

func (s *savedState) saveWatermark() {
	s.watermark = statetest.Pick(s.Case, s.end, statetest.Between(s.Case, s.start, s.end))
	s.must(s.store.SaveWatermarks([]storage.Watermark{{Offset: s.watermark}}, false))
}

func (s *savedState) checkpoint() {
	var snapshots []storage.Snapshot
	if !s.OneIn(3) {
		parts := s.drawSnapshot()
		s.snapshot, s.snapshotEnd = parts, s.end
		snapshots = []storage.Snapshot{{EncodeParts: func() []storage.Part { return parts }}}
	}
	s.must(errors.Join(s.store.BeginCheckpoint(snapshots), s.store.FinishCheckpoint()))
}

func (s *savedState) raiseStart() {
	if s.start == s.end {
		return
	}
	s.start, s.startSnapshot = statetest.Between(s.Case, s.start+1, s.end), s.drawSnapshot()
	if s.snapshotEnd < s.start {
		s.snapshot, s.snapshotEnd = s.startSnapshot, s.start
	}
	e := s.store.Edit()
	e.RaiseStartInParts(storage.LogID{}, s.start, s.startSnapshot)
	s.must(e.Commit()[0].Err)
}

func (s *savedState) truncate() {
	s.end = statetest.Between(s.Case, s.start, s.end)
	s.watermark = min(s.watermark, s.end)
	if s.snapshotEnd > s.end {
		s.Reached("start snapshot in use", s.startSnapshot != nil)
		s.snapshot, s.snapshotEnd = s.startSnapshot, s.start
	}
	_, err := s.store.Truncate(storage.LogID{}, s.end)
	s.must(err)
}

func (s *savedState) reset() {
	s.start, s.startSnapshot = statetest.Between(s.Case, 0, s.end+5), unshared(s.drawSnapshot())
	s.end, s.watermark, s.snapshotEnd, s.snapshot = s.start, s.start, s.start, s.startSnapshot
	_, err := s.store.ResetWithSnapshot(storage.LogID{}, s.start, joined(s.startSnapshot))
	s.must(err)
	s.check()
	s.saveWatermark() // a salvage takes a reset for a new log, which has none
}

func (s *savedState) move() {
	export, err := s.store.Export(storage.LogID{})
	s.must(err)
	s.use(simdisk.New())
	_, err = s.store.Reset(storage.LogID{}, s.start)
	s.must(err)
	for _, b := range readBatches(s.T, export.View) {
		s.must(s.store.Commit([]storage.Write{s.write(b)})[0].Err)
	}
	_, err = s.store.Import(storage.LogID{}, export)
	s.must(errors.Join(err, s.store.BeginCheckpoint(nil), s.store.FinishCheckpoint()))
}

// salvage rebuilds the intact store, which joins the parts of its snapshots.
func (s *savedState) salvage() {
	disk := s.disk.Kill()
	plan, err := storage.PlanSalvage(disk, savedStateConfig(), nil)
	s.must(err)
	s.must(plan.Apply(storage.SalvageOptions{}))
	s.use(disk.Kill())
	s.snapshot, s.startSnapshot = unshared(s.snapshot), unshared(s.startSnapshot)
}

func unshared(parts []storage.Part) []storage.Part {
	if parts == nil {
		return nil
	}
	return []storage.Part{{Data: joined(parts)}}
}

func sharedData(parts []storage.Part) (data []string) {
	for _, p := range parts {
		if p.IsShared() {
			data = append(data, string(p.Data))
		}
	}
	return data
}

func (s *savedState) check() {
	store, log := s.open(s.disk.CopyAfterCrash(s.Rand))
	s.Require(log.Corruption == nil, "%v", log.Corruption)
	s.Require(log.View.Start() == s.start && log.View.End() == s.end, "recovered [%d, %d), want [%d, %d)", log.View.Start(), log.View.End(), s.start, s.end)
	s.Require(log.HasWatermark && log.Watermark == s.watermark, "recovered the watermark %d (saved: %t), want %d", log.Watermark, log.HasWatermark, s.watermark)
	s.Require(len(readBatches(s.T, log.View)) == int(s.end-s.start), "batches are missing")
	s.checkProducerInput(log)
	if s.snapshotEnd > s.start { // a truncation reveals the snapshot at the log start
		_, err := store.Truncate(storage.LogID{}, s.start)
		s.must(err)
		got, _, err := store.Since(storage.LogID{}, 1)
		s.must(err)
		s.Require(bytes.Equal(got, joined(s.startSnapshot)), "the snapshot at the log start is %q, want %q", got, joined(s.startSnapshot))
	}
}

// checkProducerInput checks the snapshot and the batches after it, from which a partition rebuilds its producers.
func (s *savedState) checkProducerInput(log storage.RecoveredLog) {
	want := joined(s.snapshot)
	s.Require(bytes.Equal(log.Snapshot, want) && (log.Snapshot == nil) == (want == nil), "recovered the snapshot %#q, want %#q", log.Snapshot, want)
	s.Require(slices.Equal(sharedData(log.SnapshotParts), sharedData(s.snapshot)), "recovered the shared parts %q, want %q", sharedData(log.SnapshotParts), sharedData(s.snapshot))
	s.Require(len(log.After) == int(s.end-s.snapshotEnd), "%d batches follow the snapshot, want [%d, %d)", len(log.After), s.snapshotEnd, s.end)
}

// checkDamagedCopy removes a segment from a copy. The log must either give its partition all producers, or keep its snapshot.
func (s *savedState) checkDamagedCopy() {
	view, err := s.store.View(storage.LogID{})
	s.must(err)
	if len(view.Files()) == 0 {
		return
	}
	files := s.disk.Contents()
	delete(files, statetest.Pick(s.Case, view.Files()...))
	disk := simdisk.New().Restore(files)
	store, log := s.open(disk)
	s.Reached("corrupt log that ends below its watermark", log.View.End() < s.watermark)
	s.Require(log.Watermark <= log.View.End(), "recovered the watermark %d in a log that ends at %d", log.Watermark, log.View.End())
	s.Reached("incomplete log", log.Incomplete)
	want := []byte("newer")
	if log.Corruption == nil || log.Incomplete {
		s.checkProducerInput(log)
	} else {
		s.Reached("corrupt log", true)
		want = log.Snapshot
	}
	s.must(errors.Join(store.BeginCheckpoint([]storage.Snapshot{{Data: []byte("newer")}}), store.FinishCheckpoint()))
	_, again := s.open(disk.Kill())
	s.Require(bytes.Equal(again.Snapshot, want), "a log with the damage %v has saved the snapshot %q, want %q", log.Corruption, again.Snapshot, want)
}
