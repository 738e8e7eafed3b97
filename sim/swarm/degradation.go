package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Degradation configures a fault that worsens throughout the load, and the response to it.
// Zero means off.
type Degradation struct {
	// Kind is 1 for a slowing disk, 2 for a slowing network interface, 3 for a filling disk,
	// 4 for rising read errors and 5 for rising crashes.
	Kind int64
	// DemotionMillis is pawl.demotion.interval.ms, at least 100. It enables demotion, which moves leadership
	// away from a node that is predicted to fail, one partition per interval. It also shortens the time windows
	// of the failure predictors to fit the run.
	DemotionMillis int64
}

// abruptFaults lists, for each Degradation.Kind from 1, the fault that has the same effect suddenly.
var abruptFaults = [...]Fault{SlowDisk, SlowPeer, DiskFull, ReadError, Kill}

func (d *Degradation) fields() []field {
	return []field{
		{"degrade", &d.Kind, 0, int64(len(abruptFaults))},
		{"demotion_ms", &d.DemotionMillis, 0, 1000},
	}
}

// drawDegradation draws a gradual fault, among those whose abrupt counterpart the run has.
func (c *Config) drawDegradation(seed uint64) {
	rng := kernel.Stream(seed, "swarm degradation")
	if rng.IntN(3) != 0 {
		return
	}
	// The last match in a random order wins, which is a uniform choice.
	for _, i := range rng.Perm(len(abruptFaults)) {
		if c.Faults[abruptFaults[i]] > 0 {
			c.Degradation.Kind = int64(i + 1)
		}
	}
	c.Degradation.DemotionMillis = pick(rng, 100, 100, 400)
}
