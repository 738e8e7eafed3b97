// Package accrual derives a failure timeout from the history of a signal, such as
// a broker's heartbeats: the more irregular it has been, the longer a silence must
// last before it counts as a failure.
//
// It estimates the mean and the mean deviation in integers, as TCP's retransmission
// timer does, instead of computing a probability.
package accrual

import "time"

const (
	// deviations is the level of suspicion, in mean deviations above the mean.
	deviations = 8
	// peakMemory is the time in which a long gap fades to about a third. Stalls are too
	// rare and too long for the deviation to predict.
	peakMemory = time.Minute
)

// A Detector learns the gaps between the events of one signal.
type Detector struct {
	// Min and Max bound the timeout. Max wins if they conflict.
	Min, Max time.Duration

	mean, deviation, peak time.Duration
}

// Observe adds a gap. One beyond the timeout may have been a real outage, so it
// counts as the timeout: each false alarm then raises that by half.
func (d *Detector) Observe(gap time.Duration) {
	gap = min(gap, d.Timeout())
	d.Age(gap)
	d.peak = max(d.peak, gap)
	d.deviation += ((gap - d.mean).Abs() - d.deviation) / 16
	d.mean += (gap - d.mean) / 16
}

// Age accounts for time in which no event was expected.
func (d *Detector) Age(elapsed time.Duration) {
	d.peak -= d.peak / (peakMemory / time.Microsecond / 1000) * (min(elapsed, peakMemory) / time.Microsecond) / 1000
}

// Timeout is the silence after which the signal's source has probably failed.
func (d *Detector) Timeout() time.Duration {
	return min(max(d.Min, d.mean+deviations*d.deviation, d.peak*3/2), d.Max)
}
