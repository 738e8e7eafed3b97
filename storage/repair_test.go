package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

var repairLog = storage.LogID{Topic: [16]byte{7}}

// repairReplica is one replica of repairLog on a simulated disk.
type repairReplica struct {
	t      *testing.T
	disk   *simdisk.Disk
	store  *storage.Store
	copied int64
}

// newRepairReplica writes batches of about 1 KiB in two leader epochs. Keys repeat every 50
// offsets, except that every tenth is unique.
func newRepairReplica(t *testing.T, batches int, segmentBytes int64, fill byte) *repairReplica {
	r := &repairReplica{t: t, disk: simdisk.New()}
	r.open()
	w := storage.Write{Log: repairLog, SegmentBytes: segmentBytes, AppendTime: record.NoTimestamp}
	for i := range batches {
		key := fmt.Sprint("key", i%50)
		if i%10 == 0 {
			key = fmt.Sprint("unique", i)
		}
		b := record.NewBuilder().Append(record.Timestamp(i+1), []byte(key), bytes.Repeat([]byte{fill}, 1000)).Build(record.Options{})
		b.Assign(record.Offset(i), record.LeaderEpoch(i*2/batches))
		w.Batches = append(w.Batches, b)
	}
	r.must(r.store.Commit([]storage.Write{w})[0].Err)
	r.must(r.store.Close([]storage.Snapshot{{Log: repairLog, Data: []byte{1}}}))
	r.open()
	return r
}

func (r *repairReplica) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *repairReplica) open() {
	var err error
	r.store, _, err = storage.Open(r.disk, storage.DefaultConfig())
	r.must(err)
}

func (r *repairReplica) view() storage.View {
	v, err := r.store.View(repairLog)
	r.must(err)
	return v
}

// contents returns all batches of the log.
func (r *repairReplica) contents() (all []byte) {
	r.t.Helper()
	for v, from := r.view(), r.view().Start(); from < v.End(); {
		region, err := v.Read(from, v.End(), 1)
		r.must(err)
		b := make(record.Batch, region.Len)
		_, err = region.File.ReadAt(b, region.Pos)
		r.must(err)
		all, from = append(all, b...), b.NextOffset()
	}
	return all
}

// changeFiles calls change while the store is closed.
func (r *repairReplica) changeFiles(change func(r *repairReplica, segments []string)) {
	segments := r.view().Files()
	r.must(r.store.Close(nil))
	change(r, segments)
	r.open()
}

func (r *repairReplica) cut(name string, size int64) {
	f, err := r.disk.Open(name)
	r.must(err)
	r.must(errors.Join(f.Truncate(size), f.Sync(), f.Close()))
}

func (r *repairReplica) compact() {
	v := r.view()
	plan := &storage.CompactionPlan{View: v, Limit: v.End(), Now: 1, SegmentBytes: 1, MemoryBytes: 1 << 20, BufferBytes: 64 << 10}
	for done := false; !done; plan = nil {
		progress, err := r.store.Compact(plan)
		r.must(err)
		if done = progress.Done; progress.Swap {
			_, err = r.store.Swap()
			r.must(err)
		}
	}
}

var errRejected = errors.New("the copy was rejected")

// repairFrom inspects the whole log and repairs it, as a broker would.
func (r *repairReplica) repairFrom(source *repairReplica) error {
	fetch := func(need storage.RepairProgress) storage.Copy {
		c, _ := source.view().ReadCopy(need.From, need.To) // damage only shortens it
		r.copied += int64(len(c.Batches))
		return c
	}
	for from := r.view().Start(); from < r.view().End(); {
		found, err := r.view().Inspect(from, nil)
		if err == nil {
			from = found.Next
			continue
		}
		if found.Unrepairable || !errors.As(err, new(*storage.CorruptionError)) {
			return err
		}
		view, step, err := r.store.Patch(repairLog, found, fetch(found))
		if err == nil && step.CopiedBytes == 0 && !step.Rewrite {
			return errRejected
		}
		for rewrite := step.Rewrite; rewrite && err == nil && !step.Swap; view = (storage.View{}) {
			c, needed := fetch(step), step.From < step.To
			if step, err = r.store.Rewrite(view, found.From, c); err == nil && needed && step.CopiedBytes == 0 {
				return errors.Join(errRejected, r.store.StopRewrite())
			}
		}
		if err == nil && step.Swap {
			_, err = r.store.SwapRewrite()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func indexOfSegment(segment string) string { return strings.TrimSuffix(segment, "log") + "index" }

// repairCases damage a log of three segments of about 100 KiB. A rewrite fetches its first copy twice.
var repairCases = map[string]struct {
	damage         func(r *repairReplica, segments []string)
	maxCopiedBytes int64
}{
	"record":       {func(r *repairReplica, s []string) { r.disk.FlipBit(s[1], 50_000, 0) }, 5000},
	"length":       {func(r *repairReplica, s []string) { r.disk.FlipBit(s[1], 9, 0) }, 5000},
	"leader epoch": {func(r *repairReplica, s []string) { r.disk.FlipBit(s[0], 15, 0) }, 5000},
	"bad sector":   {func(r *repairReplica, s []string) { r.disk.BreakSector(s[2], 50_000) }, 20_000},
	"index":        {func(r *repairReplica, s []string) { r.disk.FlipBit(indexOfSegment(s[0]), 43, 0) }, 0},
	"cut segment":  {func(r *repairReplica, s []string) { r.cut(s[0], 90_000) }, 40_000},
	"cut active":   {func(r *repairReplica, s []string) { r.cut(s[2], 80_000) }, 45_000},
	"missing":      {func(r *repairReplica, s []string) { r.must(r.disk.Remove(s[1])) }, 220_000},
	"missing with its index": {func(r *repairReplica, s []string) {
		r.must(errors.Join(r.disk.Remove(s[2]), r.disk.Remove(indexOfSegment(s[2]))))
	}, 220_000},
}

func TestRepairCopiesOnlyTheDamagedRange(t *testing.T) {
	source := newRepairReplica(t, 280, 37_000, 'v') // rolled at other offsets
	for name, c := range repairCases {
		t.Run(name, func(t *testing.T) {
			r := newRepairReplica(t, 280, 104_000, 'v')
			if n := len(r.view().Files()); n != 3 {
				t.Fatalf("the log has %d segments, so the third is not the active one", n)
			}
			r.changeFiles(c.damage)
			r.must(r.repairFrom(source))
			if r.copied > c.maxCopiedBytes || r.copied == 0 && c.maxCopiedBytes > 0 {
				t.Errorf("copied %d bytes, want at most %d", r.copied, c.maxCopiedBytes)
			}
			r.changeFiles(func(*repairReplica, []string) {})
			if !bytes.Equal(r.contents(), source.contents()) {
				t.Error("the log differs from its source")
			}
		})
	}
}

func TestRepairSurvivesAPowerCutAtEveryStep(t *testing.T) {
	source := newRepairReplica(t, 280, 37_000, 'v')
	for _, name := range []string{"record", "cut active", "missing with its index"} {
		for calls, interrupted := int64(0), true; interrupted; calls += stride() {
			r := newRepairReplica(t, 280, 104_000, 'v')
			r.changeFiles(repairCases[name].damage)
			r.must(r.disk.SyncDir("logs"))
			r.disk.CutPowerAt(calls, uint64(calls)*7919)
			interrupted = r.repairFrom(source) != nil
			r.disk = r.disk.Crash(rand.New(rand.NewPCG(uint64(calls), 1)))
			r.open()
			if err := r.repairFrom(source); err != nil || !bytes.Equal(r.contents(), source.contents()) {
				t.Fatalf("%s, power cut at call %d: the log is not whole: %v", name, calls, err)
			}
		}
	}
}

func TestRepairRejectsOtherRecords(t *testing.T) {
	otherValues, otherEpochs := newRepairReplica(t, 280, 104_000, 'x'), newRepairReplica(t, 600, 104_000, 'v')
	for name, source := range map[string]*repairReplica{"record": otherValues, "cut segment": otherValues, "missing with its index": otherEpochs} {
		r := newRepairReplica(t, 280, 104_000, 'v')
		r.changeFiles(repairCases[name].damage)
		if err := r.repairFrom(source); !errors.Is(err, errRejected) {
			t.Errorf("%s: got %v, want a rejection", name, err)
		}
	}
}

func TestRepairAcrossCompaction(t *testing.T) {
	damage := func(r *repairReplica, s []string) { r.disk.FlipBit(s[0], 5000, 0) }
	compacted := newRepairReplica(t, 280, 37_000, 'v')
	compacted.compact()

	r := newRepairReplica(t, 280, 104_000, 'v')
	size := r.view().Size()
	r.changeFiles(damage)
	r.must(r.repairFrom(compacted))
	if got := r.view(); got.Size() >= size || got.Compaction().Reach != compacted.view().Compaction().Reach {
		t.Errorf("%d of %d bytes remain, with %+v", got.Size(), size, got.Compaction())
	}
	for i, all := 0, r.contents(); i < 280; i += 10 {
		if !bytes.Contains(all, fmt.Append(nil, "unique", i)) {
			t.Errorf("the key of offset %d is lost", i)
		}
	}

	// The other direction could bring back records that the log has dropped for good.
	compacted.changeFiles(func(r *repairReplica, s []string) { r.must(r.disk.Remove(s[1])) })
	if err := compacted.repairFrom(r); !errors.Is(err, errRejected) {
		t.Errorf("repair from a less compacted log: got %v, want a rejection", err)
	}
}
