// Package accrual derives a failure timeout from the history of a signal, such as
// a broker's heartbeats: the more irregular it has been, the longer a silence must
// last before it counts as a failure.
//
// It estimates the mean and the mean deviation in integers, as TCP's retransmission
// timer does, instead of computing a probability.
package accrual

import "time"

const (
	// deviationFactor is how many mean deviations above the mean gap the timeout lies.
	deviationFactor = 8
	// peakDecayTime is the time in which the remembered longest gap, Detector.peak, decays to about a
	// third. The peak is tracked because stalls are too rare and too long for the deviation to predict.
	peakDecayTime = time.Minute
	// smoothing is the reciprocal of the weight of a new gap in the moving averages.
	smoothing = 16
)

// A Detector learns the gaps between the events of one signal.
type Detector struct {
	// Min and Max bound the timeout. Max wins if they conflict.
	Min, Max time.Duration

	// mean and deviation are moving averages of the gaps and of their distance from the mean. peak is the
	// longest recent gap.
	mean, deviation, peak time.Duration
}

// Observe adds the gap between two events. A gap longer than the timeout may have been a real outage, so
// it is capped at the timeout. Each such gap therefore raises the timeout by about half.
func (d *Detector) Observe(gap time.Duration) {
	gap = min(gap, d.Timeout())
	d.DecayPeak(gap)
	d.peak = max(d.peak, gap)
	d.deviation += ((gap - d.mean).Abs() - d.deviation) / smoothing
	d.mean += (gap - d.mean) / smoothing
}

// DecayPeak lets the peak decay for elapsed time. Callers use it for periods in which no event was expected.
func (d *Detector) DecayPeak(elapsed time.Duration) {
	// This subtracts peak * elapsed / peakDecayTime, in an order and in units that avoid an overflow.
	decayStep := d.peak / (peakDecayTime / time.Millisecond)
	elapsedMicros := min(elapsed, peakDecayTime) / time.Microsecond
	d.peak -= decayStep * elapsedMicros / 1000
}

// Timeout is the silence after which the signal's source has probably failed. It is the larger of the
// estimate from the mean and deviation, and one and a half times the peak, kept between Min and Max.
func (d *Detector) Timeout() time.Duration {
	return min(max(d.Min, d.mean+deviationFactor*d.deviation, d.peak*3/2), d.Max)
}
