package predict

import "math/bits"

// This file measures how much slower than usual a disk or a network link is, for the detectors in disk.go and link.go.
// It takes one measurement per window, a period of pawl.predict.window.ms (a minute by default). The detectors compare
// the result with those of the other nodes (the peers), to discount a slowdown that all of them share.
//
// All arithmetic is in integers: mulDiv(a, b, c) is a*b/c without overflow, and fixedPointOne is 1 in fixed point.

const (
	// loadClasses is the number of throughput classes, which double from 1 KiB/s.
	loadClasses    = 24
	firstClassBits = 10
	// baselineTimeConstant is the time constant of a baseline in windows: a week by default.
	baselineTimeConstant = 7 * 24 * 60
	// A window is abnormal if its latency exceeds abnormalPercent of the baseline. It raises the baseline
	// by only 1/abnormalGrowthDivisor, or 9 % a day by default. A degrading device thus stays abnormal, while
	// a permanent change eventually becomes the new baseline.
	abnormalPercent       = 200
	abnormalGrowthDivisor = 1 << 14
	// minExpectedMicros is the least expected latency. Changes below it do not affect clients.
	minExpectedMicros = 500
	// maxStaleWindows is the number of windows for which peers may use a measurement.
	maxStaleWindows = 5
)

// baseline is the usual latency of a disk or link in each throughput class. A class is warming up until it
// has warmupWindows measurements.
type baseline [loadClasses]struct {
	micros int64 // mean latency, in fixed point
	count  int64 // of windows, up to baselineTimeConstant
}

func loadClass(bytesPerSecond int64) int {
	return min(bits.Len64(uint64(max(bytesPerSecond, 0))>>firstClassBits), loadClasses-1)
}

// expected returns the usual latency in a class, or 0 without history. For a class that
// is still warming up it returns an upper bound, assuming that latency grows with
// throughput, and at most in proportion.
func (b *baseline) expected(class int) (micros int64) {
	if b[class].count >= warmupWindows {
		return max(b[class].micros/fixedPointOne, minExpectedMicros)
	}
	for i, other := range b {
		// A higher class bounds this one by its latency, and a lower class by its latency doubled for each
		// step between them. The result is the lowest bound from a class that has warmed up.
		bound := mulDiv(max(other.micros/fixedPointOne, minExpectedMicros), 1<<max(class-i, 0), 1)
		if other.count >= warmupWindows && (micros == 0 || bound < micros) {
			micros = bound
		}
	}
	return micros
}

// learn adds a window's mean latency to the baseline of its throughput class.
func (b *baseline) learn(class int, micros int64) {
	c := &b[class]
	expected := b.expected(class)
	// An abnormal window must not distort the baseline. It raises an established class only slightly, and
	// counts as the expected latency in a class that is warming up.
	if expected > 0 && mulDiv(micros, 100, expected) > abnormalPercent {
		if c.count >= warmupWindows {
			c.micros = min(c.micros+mulDiv(expected, fixedPointOne, abnormalGrowthDivisor), maxValue)
			return
		}
		micros = expected
	}
	// This is the plain mean until count reaches baselineTimeConstant, and an exponential moving average from then
	// on.
	c.count = min(c.count+1, baselineTimeConstant)
	c.micros += (mulDiv(micros, fixedPointOne, 1) - c.micros) / c.count
}

// latencyTracker compares the mean latency of each window with a baseline.
type latencyTracker struct {
	baseline         baseline
	count, sumMicros int64 // the cumulative counters at the last call of observe

	// The latest measurement. percent is micros in percent of expectedMicros, or 0 until there is a baseline.
	micros, expectedMicros, percent, bytesPerSecond int64
	staleWindows                                    int64 // windows since then
}

// observe takes cumulative counters and reports whether the window gave a measurement of percent, the
// latency relative to the baseline.
func (t *latencyTracker) observe(w window, count, sumMicros, bytesPerSecond int64) bool {
	samples := count - t.count
	sum := sumMicros - t.sumMicros
	t.count = count
	t.sumMicros = sumMicros
	// The counters have no previous value, nothing was measured, or they were reset.
	if w.isFirst || samples <= 0 || sum < 0 {
		t.staleWindows++
		return false
	}
	class := loadClass(bytesPerSecond)
	t.micros = sum / samples
	t.expectedMicros = t.baseline.expected(class)
	t.bytesPerSecond = bytesPerSecond
	t.staleWindows = 0
	t.baseline.learn(class, t.micros)
	if t.expectedMicros > 0 {
		t.percent = max(mulDiv(t.micros, 100, t.expectedMicros), 1)
	}
	return t.percent > 0
}

// recentPercent returns percent, or 0 if the measurement is too old.
func (t *latencyTracker) recentPercent() int64 {
	if t.staleWindows > maxStaleWindows {
		return 0
	}
	return t.percent
}

// relativeToPeers divides a slowdown by the one that the peers share. Both are in percent. Peers that are faster
// than usual, or unknown (0), leave it unchanged.
func relativeToPeers(percent, peersPercent int64) int64 {
	return mulDiv(percent, 100, max(peersPercent, 100))
}

func (t *latencyTracker) evidence(peersPercent int64) []Evidence {
	if t.percent == 0 {
		return []Evidence{{"latency", "not measured since the restart"}}
	}
	peers := "none to compare with"
	if peersPercent > 0 {
		peers = formatHundredths(peersPercent) + " times their usual latency"
	}
	return []Evidence{
		{"latency", formatMicros(t.micros)},
		{"expected at this load", formatMicros(t.expectedMicros)},
		{"load", formatBytes(t.bytesPerSecond) + "/s"},
		{"peers", peers},
	}
}

// describeSlowdown returns the predicate of a sentence whose subject is the disk or link.
func (t *latencyTracker) describeSlowdown() string {
	if t.percent == 0 {
		return "was slow before the node restarted"
	}
	return "has " + formatHundredths(t.percent) + " times its expected latency"
}
