package job_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// logOf returns a log with these batches, to which it assigns offsets, and a function that runs a job on it.
func logOf(segmentBytes int64, batches ...record.Batch) (view storage.View, run func(job.Job) job.Result) {
	h := job.NewHolder(simdisk.New(), storage.DefaultConfig())
	run = func(j job.Job) job.Result { return job.Run(h, []job.Job{j})[0] }
	run(job.Recover{})
	for _, b := range batches {
		a := appendJob(0, 0)
		b.Assign(view.End(), 0)
		a.Batches, a.SegmentBytes = []record.Batch{b}, segmentBytes
		view = run(a).View
	}
	return view, run
}

func numbered(records int, options record.Options) record.Batch {
	b := record.NewBuilder()
	for i := range records {
		b.Append(1, nil, fmt.Append(nil, "v", i), record.Header{Key: "own"})
	}
	return b.Build(options)
}

func TestListBatchesAgreesWithReadAndWithMemory(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var batches []record.Batch
		for _, records := range rapid.SliceOfN(rapid.IntRange(1, 5), 1, 100).Draw(t, "batches") {
			batches = append(batches, numbered(records, record.Options{}))
		}
		view, run := logOf(rapid.Int64Range(500, 20_000).Draw(t, "segmentBytes"), batches...)
		end := int64(view.End())
		from := rapid.Int64Range(0, end-1).Draw(t, "from")
		q := storage.BatchQuery{
			From: record.Offset(from), Until: record.Offset(rapid.Int64Range(from+1, end).Draw(t, "until")),
			Limit: record.Offset(rapid.Int64Range(from, end).Draw(t, "limit")), MaxBytes: rapid.Int64Range(0, 2000).Draw(t, "maxBytes"),
		}
		res := run(job.ListBatches{View: view, BatchQuery: q})
		if res.Err != nil {
			t.Fatal(res.Err)
		}
		list := *res.Listed
		holder := func(offset record.Offset) int {
			return slices.IndexFunc(batches, func(b record.Batch) bool { return offset < b.NextOffset() })
		}
		want, _ := view.Read(q.From, min(q.Limit, batches[holder(q.Until-1)].NextOffset()), q.MaxBytes)
		if list.Region != want {
			t.Fatalf("region %+v, want %+v", list.Region, want)
		}
		for i, got := range list.Batches {
			first := holder(q.From)
			if b := batches[first+i]; got != (storage.ListedBatch{Next: b.NextOffset(), Size: int64(len(b))}) || list.Base != batches[first].BaseOffset() {
				t.Fatalf("batch %d of %+v is wrong", i, list)
			}
		}
		if found, ok := view.FindBatches(q); ok && (found.Region != list.Region || found.Base != list.Base || !slices.Equal(found.Batches, list.Batches)) {
			t.Fatalf("%+v from memory, want %+v", found, list)
		}
	})
}

func TestListBatchesMarksWhatReadersSkip(t *testing.T) {
	inTxn := func(id record.ProducerID) record.Batch {
		return numbered(1, record.Options{Transactional: true, Producer: &record.Producer{ID: id}})
	}
	view, run := logOf(1<<20, inTxn(1), inTxn(2), record.NewMarker(1, 0, record.Marker{}, 1), inTxn(1), record.Gap(4, 9, 0))
	q := storage.BatchQuery{Until: 9, Limit: 9, MaxBytes: 1 << 20, Aborted: &storage.AbortIndex{Entries: []storage.AbortedTxn{{Producer: 1, Marker: 2}}}}
	if _, ok := view.FindBatches(q); ok {
		t.Error("found aborted batches in memory")
	}
	list := run(job.ListBatches{View: view, BatchQuery: q}).Listed
	for i, b := range list.Batches {
		if b.Aborted != (i == 0) || b.Empty != (i == 4) || len(list.Batches) != 5 {
			t.Errorf("batch %d of %d is %+v", i, len(list.Batches), b)
		}
	}

	// A header that was corrupted to look empty must not make a reader skip the batch.
	const lastByteOfCount = record.HeaderSize - 1
	set(t, job.Load{Region: list.Region}, list.Batches[0].Size+lastByteOfCount, 0)
	if err := run(job.ListBatches{View: view, BatchQuery: q}).Err; !errors.As(err, new(*storage.CorruptionError)) {
		t.Errorf("got %v, want corruption", err)
	}
}

func TestCopyRecords(t *testing.T) {
	packed, err := record.NewBuilder().Append(1, []byte("k"), []byte("packed")).Compressed(record.Options{}, codec.Zstd, codec.Compress)
	if err != nil {
		t.Fatal(err)
	}
	view, run := logOf(1<<20, packed, numbered(3, record.Options{}), record.NewMarker(1, 0, record.Marker{}, 1), record.Gap(5, 7, 0))
	copyOf := func(keyAndValue bool, maxBytes int, offsets ...record.Offset) (records []string, copied job.CopiedRecords) {
		j := job.CopyRecords{View: view, KeyAndValue: keyAndValue, MaxBytes: maxBytes}
		for _, offset := range offsets {
			j.Records = append(j.Records, job.RecordCopy{Offset: offset, Headers: []record.Header{{Key: fmt.Sprint(offset)}}})
		}
		res := run(j)
		if res.Err != nil {
			t.Fatal(res.Err)
		}
		if res.Batch == nil {
			return nil, *res.Copied
		}
		if want := len(res.Batch) - record.HeaderSize; res.Copied.PayloadBytes != want {
			t.Errorf("a payload of %d bytes, want %d", res.Copied.PayloadBytes, want)
		}
		res.Copied.PayloadBytes = 0
		for e := range codec.Records(res.Batch, 1<<20) {
			text := fmt.Sprintf("%s=%s", e.Key, e.Value)
			for key := range e.Headers() {
				text += " " + string(key)
			}
			records = append(records, text)
		}
		return records, *res.Copied
	}
	for _, c := range []struct {
		keyAndValue bool
		maxBytes    int
		offsets     []record.Offset
		want        []string
		copied      job.CopiedRecords
	}{
		{true, 1000, []record.Offset{0, 1, 3, 4, 6}, []string{"k=packed 0", "=v0 own 1", "=v2 own 3", "= 6"}, job.CopiedRecords{Handled: 5, Missing: 1, NullKey: 1}},
		{false, 1000, []record.Offset{0, 2}, []string{"= 0", "= own 2"}, job.CopiedRecords{Handled: 2}},
		{true, 1, []record.Offset{0, 1}, []string{"k=packed 0"}, job.CopiedRecords{Handled: 1, NullKey: -1}},
		{true, 1000, []record.Offset{4}, nil, job.CopiedRecords{Handled: 1, NullKey: -1}},
	} {
		if got, copied := copyOf(c.keyAndValue, c.maxBytes, c.offsets...); !slices.Equal(got, c.want) || copied != c.copied {
			t.Errorf("offsets %v: got %q and %+v, want %q and %+v", c.offsets, got, copied, c.want, c.copied)
		}
	}
}
