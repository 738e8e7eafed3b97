package storage_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// A salvageHistory is a store after random changes, and a model of its logs.
type salvageHistory struct {
	t       *testing.T
	rng     *rand.Rand
	cfg     storage.Config
	disk    *simdisk.Disk
	store   *storage.Store
	logs    map[storage.LogID]*expectedLog
	epoch   record.LeaderEpoch
	earlier simdisk.Contents // a copy from some time in the history
	// predecessor maps each batch that was ever appended to the batch before it, or "".
	predecessor map[string]string
}

type expectedLog struct {
	start, end record.Offset
	batches    []record.Batch
}

func newSalvageHistory(t *testing.T, seed uint64) *salvageHistory {
	h := &salvageHistory{t: t, rng: rand.New(rand.NewPCG(seed, 0)), cfg: storage.DefaultConfig(), disk: simdisk.New(),
		logs: map[storage.LogID]*expectedLog{}, predecessor: map[string]string{}}
	h.cfg.LargeAppend, h.cfg.JournalFileBytes, h.cfg.JournalGrowBytes, h.cfg.IndexIntervalBytes = 700, 8192, 2048, 200
	var err error
	h.store, _, err = storage.Open(h.disk, h.cfg)
	must(t, err)
	must(t, h.store.SaveQuorum([][]byte{[]byte("q")}, false))
	steps := 10 + h.rng.IntN(40)
	copyAt := h.rng.IntN(steps)
	for i := range steps {
		if h.step(); i == copyAt {
			h.earlier = h.disk.Contents()
		}
	}
	switch h.rng.IntN(3) {
	case 0:
		must(t, h.store.Close(nil))
		h.disk = h.disk.Kill()
	case 1:
		h.disk = h.disk.Kill()
	default:
		h.disk = h.disk.Crash(h.rng)
	}
	return h
}

func (h *salvageHistory) step() {
	id := ids()[h.rng.IntN(3)]
	l := h.logs[id]
	var err error
	switch n := h.rng.IntN(20); {
	case l == nil || len(l.batches) == 0 || n < 13:
		h.append(id)
	case n < 15:
		i := h.rng.IntN(len(l.batches))
		l.end, l.batches = l.batches[i].BaseOffset(), l.batches[:i]
		h.epoch++
		_, err = h.store.Truncate(id, l.end)
	case n == 15:
		i := h.rng.IntN(len(l.batches))
		l.start, l.batches = l.batches[i].BaseOffset(), l.batches[i:]
		_, err = h.store.RaiseStart(id, l.start, nil)
		for steps := i % 3; steps > 0 && err == nil; steps-- {
			_, err = splitStep(h.store, id, 400)
		}
	case n == 16 && h.rng.IntN(2) == 0:
		delete(h.logs, id)
		h.epoch++
		err = h.store.Delete(id)
	case n == 16:
		*l = expectedLog{start: l.start, end: l.start}
		h.epoch++
		_, err = h.store.Reset(id, l.start)
	default:
		must(h.t, h.store.BeginCheckpoint(nil))
		err = h.store.FinishCheckpoint()
	}
	must(h.t, err)
}

func (h *salvageHistory) append(id storage.LogID) {
	if h.logs[id] == nil {
		h.logs[id] = &expectedLog{}
	}
	l, w := h.logs[id], storage.Write{Log: id, SegmentBytes: 1500, AppendTime: record.NoTimestamp}
	for range 1 + h.rng.IntN(3) {
		value := fmt.Appendf(nil, "%*d", 10+h.rng.IntN(2)*200, len(h.predecessor))
		b := record.NewBuilder().Append(7, nil, value).Append(8, nil, value).Build(record.Options{})
		b.Assign(l.end, h.epoch)
		if h.predecessor[string(b)] = ""; len(l.batches) > 0 {
			h.predecessor[string(b)] = string(l.batches[len(l.batches)-1])
		}
		l.end, l.batches, w.Batches = b.NextOffset(), append(l.batches, b), append(w.Batches, b)
	}
	must(h.t, h.store.Commit([]storage.Write{w})[0].Err)
}

// damage changes one file or directory whose name begins with prefix, and describes that.
func (h *salvageHistory) damage(prefix string) string {
	files := h.disk.Contents()
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(files)), func(name string) bool {
		return len(files[name]) == 0 || !strings.HasPrefix(name, prefix)
	})
	if len(names) == 0 {
		return "nothing"
	}
	name, how := names[h.rng.IntN(len(names))], ""
	data := files[name]
	pos := h.rng.IntN(max(1, len(bytes.TrimRight(data, "\x00"))))
	switch n := h.rng.IntN(8); {
	case n == 0:
		delete(files, name)
		how = "removed"
	case n == 1 && path.Dir(name) != ".":
		maps.DeleteFunc(files, func(other string, _ []byte) bool { return strings.HasPrefix(other, path.Dir(name)) })
		how = "removed with its directory"
	case n == 2:
		files[name], how = data[:pos], "cut"
	case n == 3:
		files[name], how = data[:pos-pos%512], "cut at a sector"
	case n == 4 && h.earlier[name] != nil:
		files[name], how = h.earlier[name], "rolled back"
	default:
		data[pos] ^= byte(1 + h.rng.IntN(255))
		how = "changed"
	}
	h.disk = h.disk.Restore(files)
	return fmt.Sprintf("%s %s at %d", name, how, pos)
}

func acceptAll(*storage.SalvagedLog) bool { return true }

// batchesOf reads a whole log.
func batchesOf(t *testing.T, v storage.View) (batches []record.Batch) {
	t.Helper()
	for at := v.Start(); at < v.End(); {
		region, err := v.Read(at, v.End(), 1)
		must(t, err)
		b := make(record.Batch, region.Len)
		_, err = region.File.ReadAt(b, region.Pos)
		must(t, err)
		batches, at = append(batches, b), b.NextOffset()
	}
	return batches
}

// requireHistoric fails unless the batches are consecutive ones of a log that once existed.
func (h *salvageHistory) requireHistoric(id storage.LogID, batches []record.Batch) {
	h.t.Helper()
	for i, b := range batches {
		before, written := h.predecessor[string(b)]
		if !written || i > 0 && before != "" && before != string(batches[i-1]) {
			h.t.Fatalf("log %s never had this batch at offset %d", id, b.BaseOffset())
		}
	}
}

// verifySalvaged opens the disk, and compares the logs with the model and the plan.
func (h *salvageHistory) verifySalvaged(plan *storage.Salvage, before simdisk.Contents) {
	t := h.t
	if found, err := storage.Check(h.disk); err != nil || len(found) > 0 {
		t.Fatalf("check after the salvage: %v, %v", found, err)
	}
	_, rec, err := storage.Open(h.disk, h.cfg)
	must(t, err)
	if len(rec.Logs) != len(plan.Logs) || len(rec.Quorum) != 1 {
		t.Fatalf("opened %d logs and %d quorum records; the plan has %d logs", len(rec.Logs), len(rec.Quorum), len(plan.Logs))
	}
	for id, l := range h.logs {
		if len(l.batches) > 0 && !plan.LogsMayBeMissing && !slices.ContainsFunc(plan.Logs, func(s storage.SalvagedLog) bool { return s.ID == id }) {
			t.Fatalf("log %s is silently gone", id)
		}
	}
	for i, planned := range plan.Logs {
		got := rec.Logs[i]
		if mark, _ := got.SalvageMark(); got.Corruption != nil && !mark.Accepted || got.View.Start() != planned.Start || got.View.End() != planned.End {
			t.Fatalf("log %s is [%d,%d) with %v; planned %+v", got.ID, got.View.Start(), got.View.End(), got.Corruption, planned)
		}
		served := batchesOf(t, got.View)
		for _, b := range served {
			if _, written := h.predecessor[string(b)]; !written && !b.IsGap() {
				t.Fatalf("log %s has a batch at offset %d that was never written", got.ID, b.BaseOffset())
			}
		}
		if l := h.logs[got.ID]; l != nil {
			h.verifyLog(l, &planned, served, before)
		}
	}
}

func (h *salvageHistory) verifyLog(l *expectedLog, planned *storage.SalvagedLog, served []record.Batch, before simdisk.Contents) {
	t := h.t
	if !planned.StartUnknown && planned.Start != l.start || !planned.EndUnknown && planned.End != l.end {
		t.Fatalf("log %s was [%d,%d); planned %+v", planned.ID, l.start, l.end, planned)
	}
	for _, b := range l.batches {
		at := b.BaseOffset()
		if slices.ContainsFunc(served, func(s record.Batch) bool { return bytes.Equal(s, b) }) {
			continue
		}
		listed := slices.ContainsFunc(planned.Lost, func(r storage.OffsetRange) bool { return r.From <= at && at < r.To })
		stale := slices.ContainsFunc(served, func(s record.Batch) bool { return s.BaseOffset() == at && !s.IsGap() })
		if !listed && !(planned.EndUnknown && (at >= planned.End || stale)) && !(planned.StartUnknown && at < planned.Start) {
			t.Fatalf("log %s: offset %d is lost and not listed in %+v", planned.ID, at, planned)
		}
		for name, data := range before {
			if strings.HasPrefix(name, "logs/") && bytes.Contains(data, b) && !planned.EndUnknown {
				t.Fatalf("log %s: offset %d is lost although %s has it; planned %+v", planned.ID, at, name, planned)
			}
		}
	}
}

// undetectable reports whether damage looks like a torn write or an earlier stop.
func undetectable(what string, plan *storage.Salvage) bool {
	return strings.HasPrefix(what, "journal") && plan.Cause == nil
}

var damagedPrefixes = []string{"checkpoint", "journal/", "journal/", "logs/", "logs/", "clean"}

func TestSalvageKeepsIntactBatchesAndListsTheRest(t *testing.T) {
	var causes, losses uint64
	for seed := range seedCount(600) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			h := newSalvageHistory(t, seed)
			what := h.damage(damagedPrefixes[h.rng.IntN(len(damagedPrefixes))])
			t.Log(what)
			before, image := h.disk.Contents(), h.disk.Image()
			if strings.HasPrefix(what, "logs/") && h.rng.IntN(2) == 0 { // a node has run on the damaged directory
				st, _, err := storage.Open(h.disk, h.cfg)
				must(t, err)
				must(t, st.Close(nil))
				image = h.disk.Image()
			}
			plan, err := storage.PlanSalvage(h.disk, h.cfg, nil)
			must(t, err)
			if h.disk.Image() != image {
				t.Fatal("planning changed the directory")
			}
			must(t, plan.Apply(storage.SalvageOptions{Accept: acceptAll}))
			if h.disk = h.disk.Crash(h.rng); undetectable(what, plan) {
				h.logs = nil
			}
			h.verifySalvaged(plan, before)
			if plan.Cause != nil {
				causes++
			}
			if slices.ContainsFunc(plan.Logs, func(l storage.SalvagedLog) bool { return len(l.Lost) > 0 }) {
				losses++
			}
		})
	}
	if causes < seedCount(50) || losses < seedCount(20) {
		t.Errorf("only %d corrupt checkpoints or journals, and %d losses", causes, losses)
	}
}

// TestOpenOrSalvageNeverPresentsAFalseLog damages several files. A log that may be served or
// continued must be one that existed, and one without a mark must be the latest.
func TestOpenOrSalvageNeverPresentsAFalseLog(t *testing.T) {
	var prefixes uint64
	for seed := range seedCount(600) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			h := newSalvageHistory(t, seed)
			t.Log(h.damage(damagedPrefixes[h.rng.IntN(3)]))
			if h.rng.IntN(3) == 0 {
				t.Log(h.damage(damagedPrefixes[h.rng.IntN(len(damagedPrefixes))]))
			}
			st, rec, err := storage.OpenOrSalvage(h.disk, h.cfg)
			must(t, err)
			if rec.SalvageCause == nil {
				return
			}
			for _, l := range rec.Logs {
				mark, _ := l.SalvageMark()
				if l.Corruption != nil && !mark.Prefix {
					continue
				}
				batches := batchesOf(t, l.View)
				h.requireHistoric(l.ID, batches)
				if want := h.logs[l.ID]; l.Corruption == nil && (want == nil || l.View.Start() != want.start || l.View.End() != want.end) {
					t.Fatalf("log %s is [%d,%d) without a mark", l.ID, l.View.Start(), l.View.End())
				}
				if mark.Prefix {
					prefixes++
				}
			}
			// The marks outlast a checkpoint, and an operator can still salvage the rest.
			must(t, st.Close(nil))
			_, again, err := storage.Open(h.disk.Kill(), h.cfg)
			must(t, err)
			for i, l := range again.Logs {
				if (l.Corruption == nil) != (rec.Logs[i].Corruption == nil) {
					t.Fatalf("log %s had %v, and has %v after a restart", l.ID, rec.Logs[i].Corruption, l.Corruption)
				}
			}
		})
	}
	if prefixes < seedCount(200) {
		t.Errorf("only %d logs were kept as prefixes", prefixes)
	}
}

func TestSalvageSurvivesACrashAtEveryCall(t *testing.T) {
	for seed := range seedCount(8) {
		h := newSalvageHistory(t, seed)
		h.damage("logs/")
		h.damage(damagedPrefixes[seed%2])
		damaged := h.disk.Contents()
		salvage := func(disk *simdisk.Disk) error {
			plan, err := storage.PlanSalvage(disk, h.cfg, nil)
			if err != nil {
				return err
			}
			return plan.Apply(storage.SalvageOptions{Accept: acceptAll})
		}
		contents := func(disk *simdisk.Disk) (all []record.Batch) {
			_, rec, err := storage.Open(disk, h.cfg)
			must(t, err)
			for _, l := range rec.Logs {
				all = append(all, batchesOf(t, l.View)...)
			}
			return all
		}
		must(t, salvage(h.disk))
		want := contents(h.disk)
		for fuse := int64(0); ; fuse++ {
			disk := simdisk.New().Restore(damaged)
			disk.CutPowerAt(fuse, h.rng.Uint64())
			err := salvage(disk)
			if err == nil {
				break
			}
			if !errors.Is(err, simdisk.ErrCrashed) {
				t.Fatalf("seed %d, call %d: %v", seed, fuse, err)
			}
			if h.rng.IntN(2) == 0 { // first only the process dies, and then the power fails in the next attempt
				disk = disk.Kill()
				disk.CutPowerAt(h.rng.Int64N(fuse+1), h.rng.Uint64())
				if err := salvage(disk); err != nil && !errors.Is(err, simdisk.ErrCrashed) {
					t.Fatalf("seed %d, call %d, second attempt: %v", seed, fuse, err)
				}
			}
			disk = disk.Crash(h.rng)
			must(t, salvage(disk))
			requireKept(t, damaged, disk.Contents())
			if got := contents(disk); !slices.EqualFunc(got, want, func(a, b record.Batch) bool { return bytes.Equal(a, b) }) {
				t.Fatalf("seed %d, call %d: %d batches differ from the %d of an uninterrupted salvage", seed, fuse, len(got), len(want))
			}
		}
	}
}

// requireKept fails unless the old checkpoint and journal are among the replaced files.
func requireKept(t *testing.T, before, after simdisk.Contents) {
	t.Helper()
	for name, data := range before {
		if data != nil && (name == "checkpoint" || strings.HasPrefix(name, "journal/")) && !bytes.Equal(after["salvaged/1/"+path.Base(name)], data) {
			t.Fatalf("%s was not kept", name)
		}
	}
}

func TestAcceptanceDoesNotCoverALaterLoss(t *testing.T) {
	s := newScenario(t)
	id := ids()[0]
	v, err := s.store.View(id)
	must(t, err)
	segments := v.Files()
	must(t, s.store.Close(nil))
	plan := func() (*storage.Salvage, storage.SalvagedLog) {
		p, err := storage.PlanSalvage(s.disk, s.cfg, nil)
		must(t, err)
		return p, p.Logs[slices.IndexFunc(p.Logs, func(l storage.SalvagedLog) bool { return l.ID == id })]
	}
	s.disk.FlipBit(segments[0], 70, 0)
	first, _ := plan()
	must(t, first.Apply(storage.SalvageOptions{Accept: acceptAll}))
	if _, l := plan(); !l.Accepted {
		t.Fatalf("the acceptance is forgotten: %+v", l)
	}

	rec := s.reopen(t)
	segments = rec.Logs[slices.IndexFunc(rec.Logs, func(l storage.RecoveredLog) bool { return l.ID == id })].View.Files()
	must(t, s.store.Close(nil))
	s.disk.FlipBit(segments[len(segments)-1], 70, 0)
	if _, l := plan(); len(l.Lost) == 0 || l.Accepted {
		t.Errorf("the offsets %v are lost, and accepted is %t", l.Lost, l.Accepted)
	}
}

func TestDumpShowsTheMark(t *testing.T) {
	s := newScenario(t)
	files := s.disk.Contents()
	delete(files, "checkpoint")
	s.disk = s.disk.Restore(files)
	_, rec, err := storage.OpenOrSalvage(s.disk, s.cfg)
	must(t, err)
	var out strings.Builder
	must(t, storage.Dump(s.disk, "checkpoint", &out, nil))
	if marks := strings.Count(out.String(), " damage="); marks != len(rec.Logs) {
		t.Errorf("%d of %d salvaged logs are marked in:\n%s", marks, len(rec.Logs), &out)
	}
}

func TestResumeRemovesTheMark(t *testing.T) {
	s := newScenario(t)
	files := s.disk.Contents()
	delete(files, "checkpoint")
	s.disk = s.disk.Restore(files)
	st, rec, err := storage.OpenOrSalvage(s.disk, s.cfg)
	must(t, err)
	if rec.SalvageCause == nil || rec.SalvageCause.File != "checkpoint" || rec.Logs[0].ID != storage.MissingLogs() {
		t.Fatalf("cause %v, first log %s", rec.SalvageCause, rec.Logs[0].ID)
	}
	edits := st.Edit()
	edits.Resume(ids()[0])
	must(t, edits.Commit()[0].Err)
	s.disk = s.disk.Crash(rand.New(rand.NewPCG(1, 1)))
	for _, l := range s.reopen(t).Logs[1:] {
		if _, marked := l.SalvageMark(); marked == (l.ID == ids()[0]) || len(readAll(t, l.View, s.want[l.ID])) > 0 {
			t.Errorf("log %s has %v", l.ID, l.Corruption)
		}
	}
}

func TestShortenedJournalIsCorrupt(t *testing.T) {
	for _, c := range []struct {
		size    int
		corrupt bool
	}{{0, true}, {512, true}, {4096, true}, {4096 + 100, true}, {64 << 10, false}} {
		s := &scenario{disk: simdisk.New(), cfg: storage.DefaultConfig(), want: map[storage.LogID][]byte{}, ends: map[storage.LogID]record.Offset{}}
		s.reopen(t)
		for range 30 {
			s.append(t, ids()[0], 10, 1)
		}
		const name = "journal/00000000000000000001.journal"
		files := s.disk.Contents()
		files[name] = files[name][:c.size]
		s.disk = s.disk.Restore(files)
		found, err := storage.Check(s.disk)
		must(t, err)
		_, _, err = storage.Open(s.disk, s.cfg)
		if (len(found) > 0) != c.corrupt || storage.Salvageable(err) != c.corrupt || c.corrupt && found[0].File != name {
			t.Errorf("cut to %d bytes: check finds %v, and Open returns %v", c.size, found, err)
		}
		for name, data := range files {
			if now, _ := s.disk.Peek(name); strings.HasPrefix(name, "logs/") && !bytes.Equal(now, data) {
				t.Errorf("cut to %d bytes: Open changed %s", c.size, name)
			}
		}
	}
}

// TestSalvageIgnoresABatchInAValue corrupts the length of a batch whose record holds another batch.
func TestSalvageIgnoresABatchInAValue(t *testing.T) {
	for innerOffset, laterBatches := range map[record.Offset]int{3: 3, 1: 0} {
		s := &scenario{disk: simdisk.New(), cfg: storage.DefaultConfig(), want: map[storage.LogID][]byte{}, ends: map[storage.LogID]record.Offset{}}
		s.reopen(t)
		inner := record.NewBuilder().Append(1, nil, []byte("forged")).Build(record.Options{})
		inner.Assign(innerOffset, 3)
		outer := record.NewBuilder().Append(1, nil, inner).Append(1, nil, make([]byte, 500)).Build(record.Options{})
		outer.Assign(0, 3)
		id := ids()[0]
		must(t, s.store.Commit([]storage.Write{{Log: id, Batches: []record.Batch{outer}, SegmentBytes: 1 << 20, AppendTime: record.NoTimestamp}})[0].Err)
		s.ends[id] = 2
		if laterBatches > 0 {
			s.append(t, id, 10, laterBatches)
		}
		must(t, s.store.Close(nil))
		s.disk.FlipBit("logs/"+id.String()+".00000000000000000000.0.log", 10, 3)
		plan, err := storage.PlanSalvage(s.disk, s.cfg, nil)
		must(t, err)
		if lost := plan.Logs[0].Lost; !slices.Equal(lost, []storage.OffsetRange{{From: 0, To: 2}}) {
			t.Errorf("%d later batches: lost %v, want offsets 0 and 1", laterBatches, lost)
		}
	}
}

// A length that is too great may end anywhere, even at a later batch, and the next batch may be corrupt too.
func TestSalvageKeepsTheBatchesThatAWrongLengthCovers(t *testing.T) {
	const batches, lengthAt = 5, 8
	var segment []byte
	for offset := range record.Offset(batches) {
		inner := record.NewBuilder().Append(1, nil, []byte("forged")).Build(record.Options{})
		inner.Assign(offset+1, 0)
		b := record.NewBuilder().Append(1, nil, inner).Build(record.Options{})
		b.Assign(offset, 0)
		segment = append(segment, b...)
	}
	size := len(segment) / batches
	for corruptBatches := 1; corruptBatches <= 2; corruptBatches++ {
		for excess := 1; excess <= len(segment); excess++ {
			data := slices.Clone(segment)
			binary.BigEndian.PutUint32(data[lengthAt:], binary.BigEndian.Uint32(data[lengthAt:])+uint32(excess))
			if corruptBatches == 2 {
				data[2*size-1]++
			}
			disk := simdisk.New().Restore(simdisk.Contents{"logs": nil, "quorum": nil, "logs/" + ids()[0].String() + ".00000000000000000000.0.log": data})
			plan, err := storage.PlanSalvage(disk, storage.DefaultConfig(), nil)
			must(t, err)
			if l := plan.Logs[0]; l.End != batches || !slices.Equal(l.Lost, []storage.OffsetRange{{From: 0, To: record.Offset(corruptBatches)}}) {
				t.Errorf("%d corrupt batches of %d bytes, and an excess of %d: lost %v below %d", corruptBatches, size, excess, l.Lost, l.End)
				break
			}
		}
	}
}

// If a batch's records are corrupt too, its CRC cannot correct its length. The index then limits that.
func TestSalvageRejectsALengthThatTheIndexContradicts(t *testing.T) {
	s := &scenario{disk: simdisk.New(), cfg: storage.DefaultConfig(), want: map[storage.LogID][]byte{}, ends: map[storage.LogID]record.Offset{}}
	s.reopen(t)
	id := ids()[0]
	s.append(t, id, 100, 1)
	firstEnd := s.ends[id]
	s.append(t, id, 100, 3)
	must(t, s.store.Close(nil))
	segment := "logs/" + id.String() + ".00000000000000000000.0.log"
	s.disk.FlipBit(segment, 9, 3)
	s.disk.FlipBit(segment, record.HeaderSize+20, 3)
	plan, err := storage.PlanSalvage(s.disk, s.cfg, nil)
	must(t, err)
	if lost := plan.Logs[0].Lost; !slices.Equal(lost, []storage.OffsetRange{{From: 0, To: firstEnd}}) {
		t.Errorf("lost %v, want the offsets below %d", lost, firstEnd)
	}
}

func TestRecoveryCondensesALongLogWithoutASnapshot(t *testing.T) {
	const batches = 140_000
	s := &scenario{disk: simdisk.New(), cfg: storage.DefaultConfig()}
	s.reopen(t)
	w := storage.Write{Log: ids()[0], SegmentBytes: 1 << 30, AppendTime: record.NoTimestamp}
	for i := range batches {
		producer := &record.Producer{ID: record.ProducerID(min(i/10, 1)), BaseSequence: record.Sequence(i)}
		b := record.NewBuilder().Append(1, nil, nil).Build(record.Options{Producer: producer})
		b.Assign(record.Offset(i), 0)
		w.Batches = append(w.Batches, b)
	}
	must(t, s.store.Commit([]storage.Write{w})[0].Err)
	must(t, s.store.Close(nil))
	after := s.reopen(t).Logs[0].After
	// The first batch and the last five of producer 0 must be there.
	if len(after) > batches*2/3 || after[0].BaseOffset != 0 || after[1].BaseOffset != 5 || after[5].BaseOffset != 9 || after[len(after)-1].BaseOffset != batches-1 {
		t.Errorf("%d batches, beginning with %+v", len(after), after[:6])
	}
}

// FuzzSalvageSegment salvages a segment of arbitrary bytes, which must give a readable log.
func FuzzSalvageSegment(f *testing.F) {
	b := record.NewBuilder().Append(1, nil, []byte("v")).Build(record.Options{})
	later := slices.Clone(b)
	later.Assign(5, 1)
	f.Add([]byte(b))
	f.Add([]byte(slices.Concat(b, b[:30], later)))
	f.Fuzz(func(t *testing.T, segment []byte) {
		disk := simdisk.New().Restore(simdisk.Contents{"logs": nil, "quorum": nil,
			"logs/" + ids()[0].String() + ".00000000000000000000.0.log": append([]byte{}, segment...)})
		plan, err := storage.PlanSalvage(disk, storage.DefaultConfig(), nil)
		must(t, err)
		must(t, plan.Apply(storage.SalvageOptions{Accept: acceptAll}))
		_, rec, err := storage.Open(disk, storage.DefaultConfig())
		must(t, err)
		batchesOf(t, rec.Logs[0].View)
	})
}
