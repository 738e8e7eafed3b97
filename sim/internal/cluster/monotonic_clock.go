package cluster

import "github.com/pawlbroker/pawl/broker/clock"

const million = 1_000_000

// MaxDriftPPM is the largest error in a clock's rate that leases tolerate, in millionths.
const MaxDriftPPM = 100_000

// monotonicClock is the clock of a process. It starts anywhere and may drift.
type monotonicClock struct {
	simulated, local clock.Instant // the same instant in simulated time and on this clock
	ppm              int64         // the error in its rate since then
}

// readingAt converts simulated time to the clock's reading. It multiplies the elapsed time by rate/million in two
// parts, to avoid an overflow.
func (c *monotonicClock) readingAt(simulated clock.Instant) clock.Instant {
	elapsed := int64(simulated - c.simulated)
	rate := million + c.ppm
	return c.local + clock.Instant(elapsed/million*rate+elapsed%million*rate/million)
}

// simulatedTimeOf returns the first simulated time at which the clock has reached a reading, or clock.Never if it
// stands still before that. It is the inverse of readingAt.
func (c *monotonicClock) simulatedTimeOf(local clock.Instant) clock.Instant {
	remaining := int64(local - c.local)
	rate := million + c.ppm
	switch {
	case remaining <= 0:
		return c.simulated
	case local == clock.Never, rate <= 0:
		return clock.Never
	}
	at := c.simulated + clock.Instant(remaining/rate*million+remaining%rate*million/rate)
	for c.readingAt(at) < local { // the division rounds down
		at++
	}
	return at
}

// setDrift changes the rate from a simulated time on.
func (c *monotonicClock) setDrift(simulated clock.Instant, ppm int64) {
	c.local = c.readingAt(simulated)
	c.simulated = simulated
	c.ppm = ppm
}
