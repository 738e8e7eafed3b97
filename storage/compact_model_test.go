package storage_test

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

const deleteRetentionMillis = 100

// keyedRecord is a record as the producer wrote it. An empty value is a tombstone.
type keyedRecord struct {
	key, value, header string
	timestamp          record.Timestamp
	epoch              record.LeaderEpoch
	codec              int8
}

// keyedLog is a store with one compacted log, and every record ever appended to it.
type keyedLog struct {
	t          rapid.TB
	rng        *rand.Rand
	disk       *simdisk.Disk
	cfg        storage.Config
	store      *storage.Store
	id         storage.LogID
	history    []keyedRecord      // by offset
	appendedAt []record.Timestamp // by offset
	epoch      record.LeaderEpoch
	now        record.Timestamp
	plan       storage.CompactionPlan
	running    bool // a pass has steps left
	swapDue    bool
}

func newKeyedLog(t rapid.TB, seed uint64) *keyedLog {
	l := &keyedLog{t: t, rng: rand.New(rand.NewPCG(seed, 0)), disk: simdisk.New(), now: 1000}
	l.cfg = storage.Config{LargeAppend: 300, JournalFileBytes: 4096, IndexIntervalBytes: 150}
	l.plan = storage.CompactionPlan{
		Limit: math.MaxInt64, PurgeLimit: math.MaxInt64, DeleteRetentionMillis: deleteRetentionMillis,
		SegmentBytes: 600, MergeMillis: math.MaxInt64, MemoryBytes: 1 << 20, BufferBytes: 64,
	}
	l.open()
	l.append(1)
	return l
}

func (l *keyedLog) must(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

func (l *keyedLog) open() {
	l.t.Helper()
	findings, err := storage.Check(l.disk)
	if l.store != nil && (err != nil || len(findings) > 0) {
		l.t.Fatalf("check: %v, %v", findings, err)
	}
	l.store, _, err = storage.Open(l.disk, l.cfg)
	l.must(err)
	l.store.Stamp(l.now)
	l.running, l.swapDue = false, false
}

func (l *keyedLog) crash() {
	l.disk = l.disk.Crash(l.rng)
	l.open()
}

func (l *keyedLog) view() storage.View {
	v, err := l.store.View(l.id)
	l.must(err)
	return v
}

// append commits random batches over a dozen keys.
func (l *keyedLog) append(batches int) {
	w := storage.Write{Log: l.id, SegmentBytes: 400, AppendTime: record.NoTimestamp, Now: l.now}
	for range batches {
		builder, base, compression := record.NewBuilder(), len(l.history), int8(max(0, l.rng.IntN(20)-15))
		l.epoch += record.LeaderEpoch(l.rng.IntN(8) / 7)
		for range 1 + l.rng.IntN(4) {
			r := keyedRecord{
				key: fmt.Sprint("key", l.rng.IntN(12)), header: fmt.Sprint(l.rng.IntN(99)),
				timestamp: l.now - record.Timestamp(l.rng.IntN(500)), epoch: l.epoch, codec: compression,
			}
			var value []byte
			if l.rng.IntN(4) > 0 {
				value = fmt.Append(nil, "value", len(l.history))
			}
			r.value = string(value)
			builder.Append(r.timestamp, []byte(r.key), value, record.Header{Key: "h", Value: []byte(r.header)})
			l.history, l.appendedAt = append(l.history, r), append(l.appendedAt, l.now)
		}
		b, err := builder.Compressed(record.Options{}, compression, codec.Compress)
		l.must(err)
		b.Assign(record.Offset(base), l.epoch)
		w.Batches = append(w.Batches, b)
	}
	l.must(l.store.Commit([]storage.Write{w})[0].Err)
}

func (l *keyedLog) roll() error {
	e := l.store.Edit()
	e.Roll(l.id)
	return e.Commit()[0].Err
}

func (l *keyedLog) checkpoint() error {
	if err := l.store.BeginCheckpoint(nil); err != nil {
		return err
	}
	return l.store.FinishCheckpoint()
}

// step makes the next call of the current pass, or starts one.
func (l *keyedLog) step() error {
	if l.swapDue {
		_, err := l.store.Swap()
		l.swapDue, l.running = false, l.running && err == nil
		return err
	}
	var plan *storage.CompactionPlan
	if !l.running {
		l.plan.View, l.plan.Now, plan = l.view(), l.now, &l.plan
	}
	progress, err := l.store.Compact(plan)
	l.running, l.swapDue = err == nil && !progress.Done, err == nil && progress.Swap
	return err
}

func (l *keyedLog) pass() error {
	for {
		if err := l.step(); err != nil || !l.running && !l.swapDue {
			return err
		}
	}
}

// readBatches returns all batches of a log and checks that their offsets are contiguous.
func readBatches(t rapid.TB, v storage.View) (batches []record.Batch) {
	for next := v.Start(); next < v.End(); {
		region, err := v.Read(next, v.End(), 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		buf := make([]byte, region.Len)
		if _, err := region.File.ReadAt(buf, region.Pos); err != nil {
			t.Fatal(err)
		}
		for len(buf) > 0 {
			var b record.Batch
			if b, buf, err = record.Cut(buf); err != nil || b.BaseOffset() > next || len(batches) > 0 && b.BaseOffset() < next {
				t.Fatalf("batch at offset %d is missing: %v", next, err)
			}
			batches, next = append(batches, b), b.NextOffset()
		}
	}
	return batches
}

// check compares the log with the history and returns the records that remain.
func (l *keyedLog) check() (kept []keyedRecord) {
	l.t.Helper()
	v := l.view()
	if int(v.End()) != len(l.history) {
		l.t.Fatalf("log ends at %d, want %d", v.End(), len(l.history))
	}
	latest := map[string]record.Offset{}
	for _, b := range readBatches(l.t, v) {
		for e, err := range codec.Records(b, 1<<20) {
			l.must(err)
			got := keyedRecord{key: string(e.Key), value: string(e.Value), timestamp: e.Timestamp, epoch: b.LeaderEpoch(), codec: b.Codec()}
			for _, value := range e.Headers() {
				got.header = string(value)
			}
			if got != l.history[e.Offset] {
				l.t.Fatalf("offset %d is %+v, want %+v", e.Offset, got, l.history[e.Offset])
			}
			if e.Offset >= v.Start() {
				kept, latest[got.key] = append(kept, got), e.Offset
			}
		}
	}
	seen := map[string]bool{}
	for offset := v.End() - 1; offset >= v.Start(); offset-- {
		r := l.history[offset]
		got, present := latest[r.key]
		expired := r.value == "" && l.appendedAt[offset]+deleteRetentionMillis <= l.now && offset < v.Compaction().Purged
		if !seen[r.key] && (present && got != offset || !present && !expired) {
			l.t.Fatalf("latest record of %s is at offset %d (present: %t), want %d", r.key, got, present, offset)
		}
		seen[r.key] = true
	}
	return kept
}

// checkConverges compacts to the end. Only live values, the tombstones of the last batch and their files may remain.
func (l *keyedLog) checkConverges() {
	l.t.Helper()
	l.must(l.store.StopCompaction())
	l.running, l.swapDue = false, false
	l.must(l.roll())
	for v := l.view(); v.Size() > 0 && v.Compaction().Clean < v.End(); v = l.view() {
		if l.must(l.pass()); l.view().Compaction().Clean <= v.Compaction().Clean {
			l.t.Fatalf("compaction makes no progress at %+v", v.Compaction())
		}
	}
	l.now += deleteRetentionMillis
	l.must(l.pass())
	seen := map[string]bool{}
	kept, lastBatchRecords := l.check(), 0
	for _, b := range readBatches(l.t, l.view()) {
		if b.Count() > 0 {
			lastBatchRecords = int(b.Count())
		}
	}
	for i, r := range kept {
		if seen[r.key] || r.value == "" && i < len(kept)-lastBatchRecords {
			l.t.Fatalf("obsolete record remains: %+v", r)
		}
		seen[r.key] = true
	}
	l.must(l.checkpoint())
	names, err := l.disk.List("logs")
	l.must(err)
	for _, name := range names {
		if !slices.Contains(l.view().Files(), "logs/"+strings.Replace(name, ".index", ".log", 1)) {
			l.t.Fatalf("file %s belongs to no segment", name)
		}
	}
}

// withFault runs op, perhaps on a full disk or with a power failure during it.
func (l *keyedLog) withFault(op func() error) {
	switch l.rng.IntN(8) {
	case 0:
		l.disk.CutPowerAt(l.rng.Int64N(25), l.rng.Uint64())
		defer l.crash()
	case 1:
		l.disk.SetCapacity(l.disk.Used() + l.rng.Int64N(1000))
		defer l.disk.SetCapacity(-1)
	}
	if err := op(); !errors.Is(err, simdisk.ErrCrashed) && !errors.Is(err, storage.ErrNoSpace) && !errors.Is(err, storage.ErrGone) {
		l.must(err)
	}
}

func TestGeneratedCompactionMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		l := newKeyedLog(t, rapid.Uint64().Draw(t, "seed"))
		l.plan.MemoryBytes = rapid.SampledFrom([]int64{1, 200, 1 << 20}).Draw(t, "memory")
		l.plan.SegmentBytes = rapid.Int64Range(1, 3000).Draw(t, "segment bytes")
		var described outlined
		t.Repeat(map[string]func(*rapid.T){
			"append":     func(*rapid.T) { l.append(1 + l.rng.IntN(10)) },
			"step":       func(*rapid.T) { l.withFault(l.step) },
			"pass":       func(*rapid.T) { l.withFault(l.pass) },
			"roll":       func(*rapid.T) { l.withFault(l.roll) },
			"checkpoint": func(*rapid.T) { l.withFault(l.checkpoint) },
			"split": func(*rapid.T) {
				l.must(l.store.StopCompaction())
				l.running, l.swapDue = false, false
				l.withFault(func() error { _, err := splitStep(l.store, l.id, 1+l.rng.Int64N(300)); return err })
			},
			"wait": func(*rapid.T) { l.now += record.Timestamp(l.rng.IntN(150)) },
			"expire": func(*rapid.T) {
				_, err := l.store.RaiseStart(l.id, min(l.view().Start()+record.Offset(l.rng.IntN(12)), l.view().End()), nil)
				l.must(err)
			},
			"truncate": func(*rapid.T) {
				for _, b := range readBatches(t, l.view()) {
					if end := b.BaseOffset(); end >= max(l.view().Compaction().Reach, l.view().Start()) && l.rng.IntN(10) == 0 {
						_, err := l.store.Truncate(l.id, end)
						l.must(err)
						l.history, l.appendedAt = l.history[:end], l.appendedAt[:end]
						return
					}
				}
			},
			"": func(*rapid.T) {
				l.check()
				v := l.view()
				made, _, err := storage.CutOutline(v.AppendOutline(nil, described.view), l.id, described.made)
				if err != nil || made.Compaction() != v.Compaction() || !slices.Equal(slices.Collect(made.Segments()), slices.Collect(v.Segments())) {
					t.Fatalf("outline differs from its view: %v", err)
				}
				described = outlined{v, made}
			},
		})
		l.checkConverges()
	})
}
