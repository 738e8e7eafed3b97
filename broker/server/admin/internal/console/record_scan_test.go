package console

import (
	"bytes"
	"encoding/base64"
	"maps"
	"slices"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/server/admin/web/buffers"
	"github.com/pawlbroker/pawl/storage/record"
)

// drawLog returns batches with gaps between them, and the offsets whose value is "hit".
func drawLog(t *rapid.T) (batches []record.Batch, hits []int64, end int64) {
	for range rapid.IntRange(1, 12).Draw(t, "batches") {
		end += rapid.SampledFrom([]int64{0, 0, 3, 5000}).Draw(t, "gap")
		base, builder := end, record.NewBuilder()
		for _, value := range rapid.SliceOfN(rapid.SampledFrom([]string{"hit", "miss"}), 1, 8).Draw(t, "values") {
			builder.Append(0, nil, []byte(value))
			if value == "hit" {
				hits = append(hits, end)
			}
			end++
		}
		batch := builder.Build(record.Options{})
		batch.Assign(record.Offset(base), 0)
		batches = append(batches, batch)
	}
	return batches, hits, end
}

func TestPagingReturnsEveryMatchOnce(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		batches, want, to := drawLog(t)
		maxBytes := rapid.IntRange(1, 600).Draw(t, "fetch bytes")
		fetch := func(offset int64) (*kmsg.FetchResponseTopicPartition, error) {
			rest := batches[slices.IndexFunc(batches, func(b record.Batch) bool { return int64(b.NextOffset()) > offset }):]
			data := slices.Concat(rest...)
			return &kmsg.FetchResponseTopicPartition{RecordBatches: data[:min(len(data), max(maxBytes, len(rest[0])))]}, nil
		}
		newest := rapid.Bool().Draw(t, "newest")
		limit, taken, budget := rapid.IntRange(1, 9).Draw(t, "limit"), rapid.IntRange(1, 9).Draw(t, "taken"), rapid.IntRange(1, 2000).Draw(t, "budget")
		hits := &selector{contains: []byte("hit"), maxFieldBytes: previewBytes}
		maxTime := rapid.SampledFrom([]time.Duration{0, time.Nanosecond}).Draw(t, "time")
		var got []int64
		for from := int64(0); from < to; {
			s := &scan{fetch: fetch, hold: buffers.NewHold(t.Context(), ""), from: from, to: to, newestFirst: newest, selector: hits, maxSelectTime: maxTime}
			if err := s.run(limit, budget); err != nil || len(s.records) > limit {
				t.Fatalf("%d records, error %v", len(s.records), err)
			}
			for _, v := range mergeScans([]*scan{s}, taken) {
				got = append(got, v.Offset)
			}
			switch start, end := s.coveredRange(); {
			case start == end:
				t.Fatalf("no progress in [%d, %d)", from, to)
			case newest:
				to = start
			default:
				from = end
			}
		}
		if newest {
			slices.Reverse(got)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("got offsets %v, want %v", got, want)
		}
	})
}

func FuzzCursor(f *testing.F) {
	for _, seed := range []string{"", "0:15,1:7", "0:-1", ",", "2147483648:0"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		c, err := parseCursor(text)
		if err != nil {
			return
		}
		if again, err := parseCursor(c.String()); err != nil || !maps.Equal(c, again) {
			t.Fatalf("%q became %q: %v", text, c, err)
		}
	})
}

func FuzzPayload(f *testing.F) {
	f.Add([]byte("日本語"), uint8(4))
	f.Add([]byte{0, 0xff, 0x80}, uint8(2))
	f.Fuzz(func(t *testing.T, data []byte, limit uint8) {
		p := viewPayload(append([]byte{}, data...), int(limit))
		shown := []byte(p.Data)
		if p.Encoding == "base64" {
			shown, _ = base64.StdEncoding.DecodeString(p.Data)
		}
		if !utf8.ValidString(p.Data) || !bytes.HasPrefix(data, shown) || len(shown) > int(limit) || p.Truncated != (len(shown) < len(data)) {
			t.Fatalf("%q within %d bytes is shown as %+v", data, limit, p)
		}
	})
}
