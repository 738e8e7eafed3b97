package storage_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// halfCompactedLog has a clean part with expired tombstones, and a dirty part.
func halfCompactedLog(t *testing.T) *keyedLog {
	l := newKeyedLog(t, 1)
	l.append(12)
	l.must(l.pass())
	l.append(8)
	l.now += deleteRetentionMillis
	return l
}

func TestCompactionSurvivesCrashAtEveryCall(t *testing.T) {
	for call, crashed := int64(0), true; crashed; call += stride() {
		for _, powerLoss := range []bool{false, true} {
			l := halfCompactedLog(t)
			l.disk.CutPowerAt(call, uint64(call))
			err := errors.Join(l.roll(), l.pass(), l.checkpoint())
			if crashed = errors.Is(err, simdisk.ErrCrashed); !crashed && (err != nil || call < 20) {
				t.Fatalf("ended after %d calls: %v", call, err)
			}
			if !powerLoss {
				l.disk = l.disk.Kill()
				l.open()
				l.check()
			}
			l.crash()
			l.check()
			l.checkConverges()
		}
	}
}

// Compaction computes new checksums, so it must not copy corrupt bytes.
func TestCompactionDetectsCorruptInput(t *testing.T) {
	for _, pos := range []int64{7, 15, 30, 70} { // base offset, leader epoch, header, records
		l := halfCompactedLog(t)
		before := l.view().Files()
		l.disk.FlipBit(before[0], pos, 0)
		if err := l.pass(); !errors.As(err, new(*storage.CorruptionError)) || !slices.Equal(l.view().Files(), before) {
			t.Errorf("corruption at position %d: %v", pos, err)
		}
		l.append(1) // the store has survived
	}
}

func TestStoreSurvivesAReadErrorOfCompaction(t *testing.T) {
	l := halfCompactedLog(t)
	l.disk.BreakSector(l.view().Files()[0], 0)
	if err := l.pass(); !errors.Is(err, storage.ErrUnread) {
		t.Fatalf("got %v, want %v", err, storage.ErrUnread)
	}
	l.append(1)
}

func TestCorruptionOfCompactedSegmentIsDetected(t *testing.T) {
	l := halfCompactedLog(t)
	l.checkConverges()
	name, size := l.view().Files()[0], slices.Collect(l.view().Segments())[0].Bytes
	l.must(l.store.Close(nil))
	for pos := range size {
		l.disk.FlipBit(name, pos, 0)
		if findings, err := storage.Check(l.disk); err != nil || len(findings) == 0 {
			t.Fatalf("corruption at position %d is not reported: %v", pos, err)
		}
		l.disk.FlipBit(name, pos, 0)
	}
}

func TestCompactionMergesSmallSegments(t *testing.T) {
	l := newKeyedLog(t, 2)
	l.append(200)
	l.plan.SegmentBytes = 1 << 20
	before := len(l.view().Files())
	if l.checkConverges(); before < 20 || len(l.view().Files()) != 1 {
		t.Errorf("%d segments became %d, want many and 1", before, len(l.view().Files()))
	}
}

func TestLogRollsByTime(t *testing.T) {
	for _, jitter := range []int64{0, 50} {
		l := newKeyedLog(t, 1)
		l.id.Partition++
		for offset := range record.Offset(1000) {
			b := record.NewBuilder().Append(1+record.Timestamp(offset), nil, nil).Build(record.Options{})
			b.Assign(offset, 0)
			l.must(l.store.Commit([]storage.Write{{
				Log: l.id, Batches: []record.Batch{b}, SegmentBytes: 1 << 30, AppendTime: record.NoTimestamp, SegmentMillis: 100, JitterMillis: jitter,
			}})[0].Err)
		}
		var spans []int64
		for s := range l.view().Segments() {
			if !s.Active {
				spans = append(spans, int64(s.Newest-s.First))
			}
		}
		if low, high := slices.Min(spans), slices.Max(spans); low < 100-jitter || high > 100 || (low < high) != (jitter > 0) {
			t.Errorf("jitter %d: segments span %v ms", jitter, spans)
		}
	}
}

// Earlier releases also gave the last tombstone a delete horizon.
func TestTombstoneThatBecomesTheLastRecordLosesItsHorizon(t *testing.T) {
	l := newKeyedLog(t, 1)
	tombstone := record.NewBuilder().Append(l.now, []byte("deleted"), nil).Build(record.Options{})
	tombstone.Assign(l.view().End(), l.epoch)
	l.must(l.store.Commit([]storage.Write{{Log: l.id, Batches: []record.Batch{tombstone}, AppendTime: record.NoTimestamp, Now: l.now}})[0].Err)
	l.history = append(l.history, keyedRecord{})
	l.must(l.roll())
	l.append(1)
	l.must(l.pass())
	_, err := l.store.Truncate(l.id, tombstone.NextOffset())
	l.must(err)
	lastBatch := func() record.Batch {
		batches := readBatches(t, l.view())
		return batches[len(batches)-1]
	}
	if !lastBatch().DeleteHorizon() {
		t.Fatal("the tombstone got no horizon while a record followed it")
	}

	l.now += deleteRetentionMillis
	l.must(l.pass())
	if b := lastBatch(); b.Count() != 1 {
		t.Fatal("the tombstone has expired")
	}
	for s := range l.view().Segments() {
		if s.DeleteHorizon != 0 {
			t.Errorf("compaction is still due for %+v", s)
		}
	}
}

// The rest of the copy arrives clean, so no later pass would give the tombstone a delete horizon.
func TestLastTombstoneOfAPartialCopyGetsItsHorizon(t *testing.T) {
	l := newKeyedLog(t, 1)
	l.id.Partition++ // only an empty log becomes as clean as its source
	tombstone := record.NewBuilder().Append(l.now, []byte("deleted"), nil).Build(record.Options{})
	tombstone.Assign(0, l.epoch)
	l.must(l.store.Commit([]storage.Write{{
		Log: l.id, Batches: []record.Batch{tombstone}, AppendTime: record.NoTimestamp, Now: l.now, Source: storage.Compaction{Clean: 2},
	}})[0].Err)
	l.history = []keyedRecord{{}}
	l.must(l.roll())
	l.must(l.pass())
	if !readBatches(t, l.view())[0].DeleteHorizon() {
		t.Error("the tombstone got no horizon")
	}
}

// Each letter of a layout is a batch: a tombstone, a value, a transaction marker or a gap. Those in upper case must expire.
func TestOnlyBatchesBeforeTheLastDataExpire(t *testing.T) {
	for _, layout := range []string{"t", "m", "mm", "Tt", "TMv", "Ttm", "MTtmm", "Ttg", "Ttgmgm", "TMvmg", "Tt" + strings.Repeat("m", 16)} {
		l := newKeyedLog(t, 1)
		l.id.Partition++
		for i, kind := range strings.ToLower(layout) {
			offset := record.Offset(i)
			b := map[rune]record.Batch{
				't': batchAt(offset, nil, record.Options{}),
				'v': batchAt(offset, []byte("v"), record.Options{}),
				'm': record.NewMarker(1, 0, record.Marker{Commit: true}, l.now),
				'g': record.Gap(offset, offset+1, 0),
			}[kind]
			b.Assign(offset, 0)
			l.appendBatches(b)
		}
		l.must(l.roll())
		for range 2 {
			l.must(l.pass())
			l.now += deleteRetentionMillis
		}
		got := []byte(strings.ToUpper(layout))
		for _, b := range readBatches(t, l.view()) {
			if b.Count() > 0 {
				got[b.BaseOffset()] += 'a' - 'A'
			}
			if b.DeleteHorizon() {
				t.Errorf("%s: offset %d still has a delete horizon", layout, b.BaseOffset())
			}
		}
		if want := strings.ReplaceAll(layout, "g", "G"); string(got) != want {
			t.Errorf("%s became %s", want, got)
		}
	}
}
