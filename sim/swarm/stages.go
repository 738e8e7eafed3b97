package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

const (
	// stagedDurationMillis is the default duration of a run with stages. It has room for a few sequences of faults.
	stagedDurationMillis = 24_000
	// stagedSlowdown multiplies the intervals of such a run's other faults.
	stagedSlowdown = 16
)

// drawStages gives some runs a few long faults that are stacked in stages, instead of many short ones. It takes
// one in five of the runs for which drawSearch has drawn settings, except those with a latency check
// (Search.Condition). defaultDuration says that the user has not chosen the duration, so it may be extended.
func (c *Config) drawStages(seed uint64, defaultDuration bool) {
	rng := kernel.Stream(seed, "swarm stages")
	if c.Search.Condition != 0 || rng.IntN(5) != 0 {
		return
	}
	c.Search.StageMillis = pick(rng, 2000, 3000, 4000)
	for f := range Faults() {
		c.SetIntervalMillis(f, c.IntervalMillis(f)*stagedSlowdown)
	}
	if defaultDuration {
		c.DurationMillis = stagedDurationMillis
		c.ThinkMicros = max(c.ThinkMicros, 120_000) // keeps the cost near that of a short run
	}
}

// useShortTimeouts shortens the timeouts, so that the cluster adapts to a fault within two seconds.
func (c *Config) useShortTimeouts() {
	c.LagMillis = min(c.LagMillis, 1500)
	c.SessionMillis = min(c.SessionMillis, 1000)
}
