package logcopy

import (
	"errors"
	"math"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/storage/record"
)

func batchAt(offset record.Offset) record.Batch {
	b := record.NewBuilder().Append(1, nil, []byte("value")).Build(record.Options{Producer: &record.Producer{ID: 7}, Transactional: true})
	b.Assign(offset, 0)
	return b
}

func TestBatches(t *testing.T) {
	oldMessage := record.Batch{11: 22, 16: 1, 33: 0}
	flipped := batchAt(2)
	flipped[len(flipped)-1]++
	for name, c := range map[string]struct {
		second record.Batch
		count  int
		err    error
	}{
		"hole":                      {batchAt(9), 2, nil},
		"truncated records":         {batchAt(2)[:record.HeaderSize+1], 1, nil},
		"truncated header":          {batchAt(2)[:5], 1, nil},
		"old format":                {oldMessage, 1, record.ErrMagic},
		"wrong CRC":                 {flipped, 1, record.ErrCorrupt},
		"overlap":                   {batchAt(1), 1, record.ErrCorrupt},
		"beyond the high watermark": {batchAt(10), 1, nil},
		"overflow":                  {batchAt(math.MaxInt64), 1, record.ErrCorrupt},
	} {
		var err error
		count := 0
		for _, err = range Batches(&Fetched{HighWatermark: 10, RecordBatches: slices.Concat(batchAt(1), c.second)}) {
			if err == nil {
				count++
			}
		}
		if count != c.count || !errors.Is(err, c.err) {
			t.Errorf("%s: %d batches and the error %v, want %d and %v", name, count, err, c.count, c.err)
		}
	}
}

func FuzzBatches(f *testing.F) {
	f.Add([]byte(slices.Concat(batchAt(1), batchAt(5))), int64(6))
	f.Fuzz(func(t *testing.T, data []byte, highWatermark int64) {
		next := record.Offset(0)
		for b, err := range Batches(&Fetched{HighWatermark: highWatermark, RecordBatches: data}) {
			if err != nil {
				break
			}
			if b.BaseOffset() < next || b.NextOffset() <= b.BaseOffset() || int64(b.NextOffset()) > highWatermark {
				t.Fatalf("batch [%d, %d) after %d", b.BaseOffset(), b.NextOffset(), next)
			}
			next = b.NextOffset()
		}
	})
}

func TestQueueFillsHolesWithinTheLimitsOfAnAppend(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var q Queue
		var want, got []record.Offset
		holes := rapid.SliceOf(rapid.SampledFrom([]record.Offset{0, 1, math.MaxInt32 - 1, math.MaxInt32, 1 << 33})).Draw(t, "holes")
		for _, hole := range append(holes, make([]record.Offset, rapid.IntRange(0, 1).Draw(t, "long")*backupwire.MaxRestoreBatches)...) {
			want = append(want, q.Next+hole)
			q.Add(batchAt(q.Next + hole))
		}
		maxBytes := rapid.SampledFrom([]int{1, 300, 1 << 20}).Draw(t, "maxBytes")
		for next := record.Offset(0); !q.Empty(); {
			base, count, overflows := next, 0, q.Overflows(maxBytes)
			records := q.Take(maxBytes)
			for b, err := range Batches(&Fetched{HighWatermark: math.MaxInt64, RecordBatches: records}) {
				if err != nil || b.BaseOffset() != next || b.ProducerID() != record.NoProducer || b.Transactional() {
					t.Fatalf("at offset %d: %x, %v", next, b, err)
				}
				if !b.IsGap() {
					got = append(got, next)
				}
				next, count = b.NextOffset(), count+1
			}
			tooLarge := count > 1 && len(records) > maxBytes || count > backupwire.MaxRestoreBatches || next-base > backupwire.MaxRestoreOffsets
			if tooLarge || q.Base != next || overflows == q.Empty() {
				t.Fatalf("took %d batches with %d bytes in [%d, %d), leaving [%d, %d)", count, len(records), base, next, q.Base, q.Next)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("records at %v, want %v", got, want)
		}
	})
}
