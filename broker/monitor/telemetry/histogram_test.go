package telemetry

import (
	"math"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestBucketBoundsAreInclusive(t *testing.T) {
	cases := map[time.Duration]int{math.MinInt64: 0, 0: 0, math.MaxInt64: Buckets - 1}
	for i := range Buckets - 1 {
		cases[Bound(i)], cases[Bound(i)+1] = i, i+1
	}
	for d, want := range cases {
		var h Histogram
		if h.Observe(d); h.Counts[want] != 1 {
			t.Errorf("%v is not in bucket %d: %v", d, want, h.Counts)
		}
	}
}

func TestStatisticsOfAnInterval(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var before Histogram
		before.Observe(time.Hour)
		after, sum := before, int64(0)
		micros := rapid.SliceOfN(rapid.Int64Range(33, 30e6), 1, 50).Draw(t, "micros")
		for _, us := range micros {
			after.Observe(time.Duration(us) * time.Microsecond)
			sum += us
		}
		h := after.Sub(before)
		if h.Add(before) != after || h.Mean().Microseconds() != sum/int64(len(micros)) {
			t.Fatalf("interval is %+v", h)
		}
		slices.Sort(micros)
		permille := rapid.IntRange(1, 1000).Draw(t, "permille")
		exact := micros[(len(micros)*permille-1)/1000]
		if got := h.Quantile(permille).Microseconds(); got < exact/2 || got > 2*exact {
			t.Fatalf("quantile is %d µs, want about %d", got, exact)
		}
	})
}
