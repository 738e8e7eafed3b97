package controller

import (
	"math"
	"testing"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/storage/record"
)

func TestBlocksDoNotRepeatAfterRollback(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		now := record.Timestamp(1_800_000_000_000)
		// The counter of the copy is behind the clock, or far ahead of it.
		copied := rapid.OneOf(rapid.Int64Range(0, 1000*int64(now)), rapid.Int64Range(1001*int64(now), 1<<62)).Draw(t, "counter")
		var issued []record.ProducerID
		for range 3 {
			now += 100 // the nodes restart
			next := record.ProducerID(copied)
			for _, pause := range rapid.SliceOfN(rapid.Int64Range(0, 10_000), 1, 10).Draw(t, "pauses") {
				now += record.Timestamp(pause)
				start := blockStart(next, now)
				for _, other := range issued {
					if max(start-other, other-start) < producerIDBlockSize {
						t.Fatalf("the block at %d overlaps that at %d", start, other)
					}
				}
				issued, next = append(issued, start), start+producerIDBlockSize
			}
		}
	})
}

func TestNoClockExhaustsOrRewindsProducerIDs(t *testing.T) {
	for _, wall := range []record.Timestamp{math.MinInt64, -1, 0, 1 << 43, math.MaxInt64} {
		for _, next := range []record.ProducerID{0, 1 << 50, 1 << 62, math.MaxInt64 - 1} {
			if start := blockStart(next, wall); start < next || start-next >= 1<<53 {
				t.Errorf("at %d, the block after %d starts at %d", wall, next, start)
			}
		}
	}
}
