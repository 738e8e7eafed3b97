package cluster

import "github.com/pawlbroker/pawl/broker/clock"

const million = 1_000_000

// MaxDriftPPM is the largest error in a clock's rate that leases tolerate, in millionths.
const MaxDriftPPM = 100_000

// monotonicClock is the clock of a process. It starts anywhere and may drift.
type monotonicClock struct {
	world, local clock.Instant // the same instant in simulated time and on this clock
	ppm          int64         // the error in its rate since then
}

// now converts simulated time to the clock's reading. It multiplies the elapsed time by rate/million in two
// parts, to avoid an overflow.
func (t *monotonicClock) now(world clock.Instant) clock.Instant {
	d, rate := int64(world-t.world), million+t.ppm
	return t.local + clock.Instant(d/million*rate+d%million*rate/million)
}

// due returns the first simulated time at which the clock has reached a reading, or clock.Never if it stands
// still before that. It is the inverse of now.
func (t *monotonicClock) due(local clock.Instant) clock.Instant {
	left, rate := int64(local-t.local), million+t.ppm
	switch {
	case left <= 0:
		return t.world
	case local == clock.Never, rate <= 0:
		return clock.Never
	}
	at := t.world + clock.Instant(left/rate*million+left%rate*million/rate)
	for t.now(at) < local { // the division rounds down
		at++
	}
	return at
}

// set changes the rate from a simulated time on.
func (t *monotonicClock) set(world clock.Instant, ppm int64) {
	t.local, t.world, t.ppm = t.now(world), world, ppm
}
