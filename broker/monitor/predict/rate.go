package predict

import (
	"math/bits"
	"slices"
	"time"
)

// This file estimates rates, such as the growth of a log, for forecasts to extrapolate. It uses fixed-point integers
// instead of floats, so that the results are deterministic.

const (
	// fixedPointOne is 1 in fixed-point values.
	fixedPointOne = 1 << 16
	// maxValue bounds intermediate results, so that a few can be added without overflow.
	maxValue = 1 << 60
)

// mulDiv returns a*b/c within ±maxValue. b must not be negative, and c must be positive.
func mulDiv(a, b, c int64) int64 {
	if a < 0 {
		return -mulDiv(-max(a, -maxValue), b, c)
	}
	hi, lo := bits.Mul64(uint64(a), uint64(b))
	if hi >= uint64(c) { // the quotient would not fit in 64 bits
		return maxValue
	}
	quotient, _ := bits.Div64(hi, lo, uint64(c))
	return int64(min(quotient, maxValue))
}

// lowerMedian sorts values and returns their median, or 0 if there are none.
func lowerMedian(values []int64) int64 {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return values[(len(values)-1)/2]
}

// window is the time between two observations.
type window struct {
	nominal, elapsed time.Duration // the configured length and the actual one
	wallMillis       int64         // at its end
	isFirst          bool          // of this process, so counters have no previous value
}

// perWindow converts the increase of a counter to a fixed-point rate per nominal window.
func (w window) perWindow(delta int64) int64 {
	return mulDiv(delta, fixedPointOne*int64(w.nominal), int64(w.elapsed))
}

func (w window) perSecond(delta int64) int64 {
	return mulDiv(delta, int64(time.Second), int64(w.elapsed))
}

// toWindows converts milliseconds to nominal windows.
func (w window) toWindows(millis int64) int64 {
	return mulDiv(millis, int64(time.Millisecond), int64(w.nominal))
}

// perSecond converts a fixed-point rate per window to a whole number per second.
func perSecond(rate int64, window time.Duration) int64 {
	return mulDiv(rate, int64(time.Second), fixedPointOne*int64(window))
}

// The time constants of a rate and the observations that it needs, in windows.
const (
	fastTimeConstant = 20
	slowTimeConstant = 120
	warmupWindows    = 10
)

// rate has two exponential moving averages of a fixed-point rate per window, with the time constants
// fastTimeConstant and slowTimeConstant. count is the number of observations, up to slowTimeConstant. Until it
// reaches an average's time constant, that average is the plain mean.
type rate struct{ fast, slow, count int64 }

func (r *rate) observe(value int64) {
	r.count = min(r.count+1, slowTimeConstant)
	r.fast += (value - r.fast) / min(r.count, fastTimeConstant)
	r.slow += (value - r.slow) / r.count
}

// sustained returns the rate to extrapolate: the slow average, but at most twice the fast one, which falls
// sooner when a burst has ended. It is 0 during the warmup, and never negative.
func (r *rate) sustained() int64 {
	if r.count < warmupWindows {
		return 0
	}
	return max(0, min(r.slow, 2*r.fast))
}

// blockWindows is the length of the blocks of a steadyRate.
const blockWindows = 10

// steadyRate is a rate that does not extrapolate a one-time jump, as when a large file is copied onto the disk. It
// groups the windows into blocks, and requires growth in two of the last three.
type steadyRate struct {
	rate
	blocks       [3]int64 // the mean rates of the latest blocks
	currentBlock rate     // of the current block
}

func (r *steadyRate) observe(value int64) {
	r.rate.observe(value)
	// When the current block is full, its mean replaces the oldest block.
	r.currentBlock.observe(value)
	if r.currentBlock.count == blockWindows {
		r.blocks = [...]int64{r.blocks[1], r.blocks[2], r.currentBlock.slow}
		r.currentBlock = rate{}
	}
}

// sustained caps the rate at twice the median of the last three blocks, which ignores a jump in one of them.
func (r *steadyRate) sustained() int64 {
	blocks := r.blocks // a copy, because lowerMedian sorts
	return max(0, min(r.rate.sustained(), 2*lowerMedian(blocks[:])))
}
