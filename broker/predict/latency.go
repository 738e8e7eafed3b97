package predict

import "math/bits"

const (
	// loadClasses is the number of throughput classes, which double from 1 KiB/s.
	loadClasses    = 24
	firstClassBits = 10
	// baselineMemory is the time constant of a baseline in windows: a week by default.
	baselineMemory = 7 * 24 * 60
	// A window is abnormal if its latency exceeds abnormalPercent of the baseline. It raises the baseline
	// by only 1/creep, or 9 % a day by default. A degrading device thus stays abnormal, while a permanent
	// change eventually becomes the new baseline.
	abnormalPercent = 200
	creep           = 1 << 14
	// floorMicros is the least expected latency. Changes below it do not affect clients.
	floorMicros = 500
	// maxStale is the number of windows for which peers may use a measurement.
	maxStale = 5
)

// baseline is the usual latency of a disk or link in each throughput class. A class is warming up until it
// has warmup windows.
type baseline [loadClasses]struct {
	micros int64 // mean latency, in fixed point: multiplied by unit
	count  int64 // of windows, up to baselineMemory
}

func loadClass(bytesPerSecond int64) int {
	return min(bits.Len64(uint64(max(bytesPerSecond, 0))>>firstClassBits), loadClasses-1)
}

// expected returns the usual latency in a class, or 0 without history. For a class that
// is still warming up it returns an upper bound, assuming that latency grows with
// throughput, and at most in proportion.
func (b *baseline) expected(class int) (micros int64) {
	if b[class].count >= warmup {
		return max(b[class].micros/unit, floorMicros)
	}
	for i, other := range b {
		// A higher class bounds this one by its latency, and a lower class by its latency doubled for each
		// step between them. The result is the lowest bound from a class that has warmed up.
		bound := mulDiv(max(other.micros/unit, floorMicros), 1<<max(class-i, 0), 1)
		if other.count >= warmup && (micros == 0 || bound < micros) {
			micros = bound
		}
	}
	return micros
}

// learn adds a window's mean latency to the baseline of its throughput class.
func (b *baseline) learn(class int, micros int64) {
	c, expected := &b[class], b.expected(class)
	// An abnormal window must not distort the baseline. It raises an established class by only 1/creep, and
	// counts as the expected latency in a class that is warming up.
	if expected > 0 && mulDiv(micros, 100, expected) > abnormalPercent {
		if c.count >= warmup {
			c.micros = min(c.micros+mulDiv(expected, unit, creep), maxValue)
			return
		}
		micros = expected
	}
	// This is the plain mean until count reaches baselineMemory, and an exponential moving average from then
	// on.
	c.count = min(c.count+1, baselineMemory)
	c.micros += (mulDiv(micros, unit, 1) - c.micros) / c.count
}

// latencyTracker compares the mean latency of each window with a baseline.
type latencyTracker struct {
	baseline         baseline
	count, sumMicros int64 // cumulative

	// The latest measurement. percent is micros in percent of expectedMicros, or 0 until there is a baseline.
	micros, expectedMicros, percent, bytesPerSecond int64
	stale                                           int64 // windows since then
}

// observe takes cumulative counters and reports whether the window gave a measurement of percent, the
// latency relative to the baseline.
func (t *latencyTracker) observe(w window, count, sumMicros, bytesPerSecond int64) bool {
	n, sum := count-t.count, sumMicros-t.sumMicros
	t.count, t.sumMicros = count, sumMicros
	// The counters have no previous value, nothing was measured, or they were reset.
	if w.first || n <= 0 || sum < 0 {
		t.stale++
		return false
	}
	class := loadClass(bytesPerSecond)
	t.micros, t.expectedMicros, t.bytesPerSecond, t.stale = sum/n, t.baseline.expected(class), bytesPerSecond, 0
	t.baseline.learn(class, t.micros)
	if t.expectedMicros > 0 {
		t.percent = max(mulDiv(t.micros, 100, t.expectedMicros), 1)
	}
	return t.percent > 0
}

// recentPercent returns percent, or 0 if the measurement is too old.
func (t *latencyTracker) recentPercent() int64 {
	if t.stale > maxStale {
		return 0
	}
	return t.percent
}

// discount divides a slowdown by the one that the peers share. Both are in percent. Peers that are faster
// than usual, or unknown (0), leave it unchanged.
func discount(percent, peersPercent int64) int64 { return mulDiv(percent, 100, max(peersPercent, 100)) }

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

// verdict completes a sentence about the disk or link.
func (t *latencyTracker) verdict() string {
	if t.percent == 0 {
		return "was slow before the node restarted"
	}
	return "has " + formatHundredths(t.percent) + " times its expected latency"
}
