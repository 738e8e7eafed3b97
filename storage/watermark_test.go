package storage_test

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/internal/testutil/statetest"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

const noWatermark record.Offset = -1

// watermarkWorld changes one log, whose watermark the appends of a second log may carry.
type watermarkWorld struct {
	*statetest.Case
	disk  *simdisk.Disk
	store *storage.Store
	ends  map[storage.LogID]record.Offset
	// possible has the watermarks since the last one that was synced, the current one last.
	possible []record.Offset
}

func (w *watermarkWorld) must(err error) { w.Require(err == nil, "%v", err) }

func (w *watermarkWorld) current() record.Offset { return w.possible[len(w.possible)-1] }

func (w *watermarkWorld) set(offset record.Offset, synced bool) {
	if synced {
		w.possible = nil
	}
	w.possible = append(w.possible, offset)
}

// save saves a watermark, which is sometimes impossible, alone or with an append.
func (w *watermarkWorld) save(id, carrier storage.LogID) {
	offset, pageCache := record.Offset(w.IntN(int(w.ends[id])+4)-1), w.OneIn(2)
	watermarks := []storage.Watermark{{Log: id, Offset: offset}, {Log: storage.LogID{Partition: 99}}}
	if w.OneIn(4) {
		w.disk.SetCapacity(w.disk.Used())
		defer w.disk.SetCapacity(-1)
	}
	var err error
	if w.OneIn(3) {
		err = w.store.SaveWatermarks(watermarks, pageCache)
	} else {
		err = w.append(carrier, pageCache, watermarks)
	}
	if errors.Is(err, storage.ErrNoSpace) {
		w.Reached("full disk", true)
		return
	}
	w.must(err)
	if offset < 0 || offset > w.ends[id] {
		w.Reached("impossible watermark", true)
		offset = w.current()
	}
	w.set(offset, !pageCache)
}

func (w *watermarkWorld) append(id storage.LogID, pageCache bool, watermarks []storage.Watermark) error {
	write := unsyncedWrite(w.ends[id], 600)
	write.Log, write.PageCache, write.Watermarks = id, pageCache, watermarks
	result := w.store.Commit([]storage.Write{write})[0]
	if result.Err == nil {
		w.ends[id] = result.View.End()
	}
	return result.Err
}

// restart crashes the store, and requires one of the possible watermarks, as far as the log reaches.
func (w *watermarkWorld) restart(id storage.LogID) {
	w.disk = w.disk.Crash(rand.New(rand.NewPCG(uint64(w.IntN(1<<20)), 1)))
	store, recovered, err := storage.Open(w.disk, storage.DefaultConfig())
	w.must(err)
	w.store = store
	for _, log := range recovered.Logs {
		w.Require(log.Corruption == nil, "%v", log.Corruption)
		w.ends[log.ID] = log.View.End()
		if log.ID != id {
			w.Require(!log.HasWatermark, "another log has the watermark %d", log.Watermark)
			continue
		}
		got := noWatermark
		if log.HasWatermark {
			got = log.Watermark
		}
		w.Reached("watermark that outlived its records", w.possible[0] > log.View.End())
		isPossible := slices.ContainsFunc(w.possible, func(o record.Offset) bool { return got == min(o, log.View.End()) })
		w.Require(isPossible, "recovered %d in a log that ends at %d, want one of %d", got, log.View.End(), w.possible)
		w.set(got, true)
	}
}

func TestImpossibleWatermarkIsIgnoredAfterALostTail(t *testing.T) {
	id, lostTails := ids()[0], 0
	for seed := range uint64(20) {
		disk := simdisk.New()
		store, _, err := storage.Open(disk, storage.DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		first := unsyncedWrite(0, 600)
		first.Log, first.PageCache, first.Watermarks = id, false, []storage.Watermark{{Log: id}}
		synced := store.Commit([]storage.Write{first})[0].View.End()
		tail := unsyncedWrite(synced, 600)
		tail.Log = id
		end := store.Commit([]storage.Write{tail})[0].View.End()
		tail = unsyncedWrite(end, 600)
		tail.Log = id
		store.Commit([]storage.Write{tail})
		if _, err := store.Truncate(id, end); err != nil { // at this record, a replay finds that the tail is lost
			t.Fatal(err)
		}
		if err := store.SaveWatermarks([]storage.Watermark{{Log: id, Offset: end + 1}}, false); err != nil {
			t.Fatal(err)
		}
		_, recovered, err := storage.Open(disk.Crash(rand.New(rand.NewPCG(seed, 1))), storage.DefaultConfig())
		if err != nil {
			t.Fatal(err)
		}
		log := recovered.Logs[0]
		if log.View.End() < end {
			lostTails++
		}
		if !log.HasWatermark || log.Watermark != 0 {
			t.Errorf("seed %d: recovered the watermark %d (saved: %t), want 0", seed, log.Watermark, log.HasWatermark)
		}
	}
	if lostTails == 0 {
		t.Error("no crash has lost the tail")
	}
}

func TestGeneratedWatermarks(t *testing.T) {
	id, other := ids()[0], ids()[1]
	statetest.Check(t, 3, func(c *statetest.Case) {
		w := &watermarkWorld{Case: c, disk: simdisk.New(), ends: map[storage.LogID]record.Offset{}, possible: []record.Offset{noWatermark}}
		w.restart(id)
		w.must(w.append(id, false, nil))
		w.must(w.append(other, false, nil))
		for range 30 {
			switch c.IntN(10) {
			case 0:
				end := record.Offset(c.IntN(int(w.ends[id]) + 1))
				view, err := w.store.Truncate(id, end)
				w.must(err)
				w.set(min(w.current(), view.End()), end < w.ends[id])
				w.ends[id] = view.End()
			case 1:
				w.store.SetCheckpointOptions(storage.CheckpointOptions{MinBaseBytes: 1})
				w.must(w.store.BeginCheckpoint(nil))
				w.must(w.store.FinishCheckpoint())
				w.set(w.current(), true)
			case 2:
				w.restart(id)
			default:
				w.save(id, ids()[c.IntN(2)])
			}
		}
		w.restart(id)
	}, "full disk", "impossible watermark", "watermark that outlived its records")
}

func TestCorruptOrUnknownLogTakesNoWatermark(t *testing.T) {
	id, disk := ids()[0], simdisk.New()
	store, _, err := storage.Open(disk, storage.DefaultConfig())
	must(t, err)
	write := unsyncedWrite(0, 600)
	write.PageCache, write.Watermarks = false, []storage.Watermark{{Log: id}}
	must(t, store.Commit([]storage.Write{write})[0].Err)
	must(t, errors.Join(store.BeginCheckpoint(nil), store.FinishCheckpoint()))
	must(t, disk.Remove(firstSegment(t, disk)))

	// The first checkpoint records the corruption, so the next start replays the watermark onto a corrupt log. The second
	// saves the watermark that the store has in memory.
	for _, checkpointsLast := range []bool{false, true, false} {
		disk = disk.Kill()
		store, recovered, err := storage.Open(disk, storage.DefaultConfig())
		must(t, err)
		if log := recovered.Logs[0]; log.Corruption == nil || log.Watermark != 0 || len(recovered.Logs) > 1 {
			t.Fatalf("recovered %d logs, the first with the watermark %d and the damage %v", len(recovered.Logs), log.Watermark, log.Corruption)
		}
		must(t, errors.Join(store.BeginCheckpoint(nil), store.FinishCheckpoint()))
		must(t, store.SaveWatermarks([]storage.Watermark{{Log: id, Offset: 1}, {Log: ids()[1]}}, false))
		if checkpointsLast {
			must(t, errors.Join(store.BeginCheckpoint(nil), store.FinishCheckpoint()))
		}
	}
}

func TestWriteWithoutBatchesLeavesItsWatermarkToTheNextCheckpoint(t *testing.T) {
	m := newManyLogs(t, 2)
	before := m.disk.Stats().BytesWritten
	must(t, m.store.Commit([]storage.Write{{Watermarks: []storage.Watermark{{Offset: 1}}}})[0].Err)
	if written := m.disk.Stats().BytesWritten - before; written > 0 {
		t.Errorf("the commit wrote %d bytes", written)
	}
	m.checkpoint()
	_, recovered, err := storage.Open(m.disk.Kill(), storage.DefaultConfig())
	must(t, err)
	if got := recovered.Logs[0].Watermark; got != 1 {
		t.Errorf("recovered the watermark %d", got)
	}
}

func TestSalvageWithoutACheckpointIgnoresAWatermark(t *testing.T) {
	disk := simdisk.New()
	store, _, err := storage.Open(disk, storage.DefaultConfig())
	must(t, err)
	write := unsyncedWrite(0, 600)
	write.PageCache = false
	must(t, store.Commit([]storage.Write{write})[0].Err)
	must(t, errors.Join(store.BeginCheckpoint(nil), store.FinishCheckpoint()))
	must(t, store.SaveWatermarks([]storage.Watermark{{Log: write.Log, Offset: 1}}, false))

	// Only the first journal file and the checkpoint know that the log exists.
	journalFiles, err := disk.List("journal")
	must(t, err)
	files := disk.Contents()
	delete(files, "journal/"+slices.Min(journalFiles))
	files["checkpoint"][30]++
	_, recovered, err := storage.OpenOrSalvage(simdisk.New().Restore(files), storage.DefaultConfig())
	must(t, err)
	i := slices.IndexFunc(recovered.Logs, func(log storage.RecoveredLog) bool { return log.ID == write.Log })
	if i < 0 {
		t.Fatal("the salvage has dropped the log")
	}
	if log := recovered.Logs[i]; log.HasWatermark {
		t.Errorf("a log whose history is unknown has the watermark %d", log.Watermark)
	}
}

func TestWatermarkThatIsNotSavedIsAnError(t *testing.T) {
	m := newManyLogs(t, 2)
	m.disk.SetCapacity(m.disk.Used())
	moreThanTheJournalHolds := make([]storage.Watermark, storage.DefaultConfig().JournalGrowBytes/10)
	if err := m.store.SaveWatermarks(moreThanTheJournalHolds, false); !errors.Is(err, storage.ErrNoSpace) {
		t.Errorf("on a full disk: %v", err)
	}
	m.disk.SetCapacity(-1)
	m.disk.FailWrite(1, 1) // of the segment, so the journal still works
	if err := m.store.Commit([]storage.Write{unsyncedWrite(0, 600)})[0].Err; !errors.Is(err, simdisk.ErrIO) {
		t.Fatalf("the append: %v", err)
	}
	if err := m.store.SaveWatermarks([]storage.Watermark{{Offset: 1}}, false); err == nil {
		t.Error("a failed store has saved a watermark")
	}
}
