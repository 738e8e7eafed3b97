package telemetry

import (
	"math/bits"
	"time"
)

// Buckets is the number of buckets of a Histogram.
const Buckets = 22

const firstBound = 32 * time.Microsecond

// Histogram counts durations in buckets whose bounds double, from 32 µs to 33.6 s.
// The zero value is empty.
type Histogram struct {
	// Counts[i] is the number of observations in (Bound(i-1), Bound(i)]. The last
	// bucket has no upper bound.
	Counts [Buckets]int64
	Count  int64
	// SumMicros is the total of all observations. As a Duration, in nanoseconds, the summed waits of many
	// concurrent requests would overflow it.
	SumMicros int64
}

// Bound returns the inclusive upper bound of a bucket.
func Bound(bucket int) time.Duration { return firstBound << bucket }

// Observe adds one duration. A negative one counts as zero.
func (h *Histogram) Observe(d time.Duration) {
	// Bucket i ends at firstBound<<i, so the index is the bit length of d in units of firstBound. Subtracting
	// 1 ns puts a duration that equals a bound into the bucket that it ends.
	units := (max(d, 1) - 1) / firstBound
	bucket := min(bits.Len64(uint64(units)), Buckets-1)
	h.Counts[bucket]++
	h.Count++
	h.SumMicros += max(d, 0).Microseconds()
}

// Add returns the observations of both histograms.
func (h Histogram) Add(other Histogram) Histogram { return h.combine(other, 1) }

// Sub returns the observations since an earlier value of the same histogram.
func (h Histogram) Sub(earlier Histogram) Histogram { return h.combine(earlier, -1) }

func (h Histogram) combine(other Histogram, sign int64) Histogram {
	for i, n := range other.Counts {
		h.Counts[i] += sign * n
	}
	h.Count += sign * other.Count
	h.SumMicros += sign * other.SumMicros
	return h
}

// Mean returns the average observation, or 0 if there is none.
func (h Histogram) Mean() time.Duration {
	if h.Count <= 0 {
		return 0
	}
	return time.Duration(h.SumMicros/h.Count) * time.Microsecond
}

// Quantile estimates a quantile, given in thousandths, by interpolating within its
// bucket as Prometheus does. It returns 0 for an empty histogram.
func (h Histogram) Quantile(permille int) time.Duration {
	if h.Count <= 0 {
		return 0
	}
	// rank is the position of the wanted observation among those not yet passed, in thousandths of an
	// observation. lower is the lower bound of the current bucket.
	rank := h.Count * int64(permille)
	lower := time.Duration(0)
	for i, n := range h.Counts[:Buckets-1] {
		if n > 0 && rank <= 1000*n {
			return lower + (Bound(i)-lower)*time.Duration(rank/n)/1000
		}
		rank -= 1000 * n
		lower = Bound(i)
	}
	return lower // the last bucket has no upper bound to interpolate to
}
