package producer

import (
	"bytes"
	"math"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestCloneIsUnaffectedByLaterChanges(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var s State
		var end record.Offset
		var now clock.Instant
		snapshots := map[*State][]byte{}
		t.Repeat(map[string]func(*rapid.T){
			"add": func(t *rapid.T) {
				transactional := rapid.Bool().Draw(t, "transactional")
				isMarker := transactional && rapid.Bool().Draw(t, "marker")
				for id := range record.ProducerID(rapid.SampledFrom([]int{1, 3, 200}).Draw(t, "producers")) {
					s.Add(Batch{ID: id, Base: end, Next: end + 1, Transactional: transactional, IsMarker: isMarker}, now)
					end++
				}
			},
			"commit": func(*rapid.T) { s.SetHighWatermark(end) },
			"trim":   func(*rapid.T) { s.Trim() },
			"truncate": func(t *rapid.T) {
				end = record.Offset(rapid.Int64Range(int64(s.highWatermark), int64(end)).Draw(t, "end"))
				s.Truncate(end)
			},
			"stamp":  func(t *rapid.T) { s.StampLastWrites(now, record.Timestamp(rapid.Int64Range(1e6, 2e6).Draw(t, "wall"))) },
			"expire": func(*rapid.T) { s.Expire(now.Add(-5 * time.Second)) },
			"clone":  func(*rapid.T) { snapshots[s.Clone()] = s.Snapshot() },
			"":       func(*rapid.T) { now = now.Add(time.Second) },
		})
		for clone, want := range snapshots {
			if !bytes.Equal(clone.Snapshot(), want) {
				t.Fatal("a clone differs from the state at the time of the copy")
			}
		}
	})
}

func TestExpiryInSlicesVisitsEveryProducerOnce(t *testing.T) {
	var s State
	ids := []record.ProducerID{math.MinInt64, 0, 1, 2, math.MaxInt64}
	for i, id := range ids {
		s.Add(Batch{ID: id, Base: record.Offset(i), Next: record.Offset(i + 1)}, clock.Instant(i%2))
	}
	visits := 0
	for next, done := ids[0], false; !done; {
		next, done = s.ExpireFrom(next, 1, math.MinInt64, func() bool { visits++; return false })
	}
	if visits != len(ids) {
		t.Errorf("%d visits for %d producers", visits, len(ids))
	}
	if got := s.Active(); len(got) != 2 || got[0].ID != 0 || got[1].ID != 2 {
		t.Errorf("%v remain, want 0 and 2", got)
	}
}
