package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// drawAim decides how a small or long run aims its faults, and whether it reads back before healing.
func (c *Config) drawAim(seed uint64, size Size) {
	rng, s := kernel.Stream(seed, "swarm aim"), &c.Search
	if !c.HasFaults() {
		return
	}
	s.ReadBackMillis = pick(rng, 0, 0, 1200)
	s.AimPercent = pick(rng, 0, 30, 60, 100)
	s.Burst = pick(rng, 0, 3, 5)
	switch {
	case size == Long:
		s.Burst = 0 // its faults are far apart already
	case c.Nodes > 1 && s.Condition == 0:
		s.StageMillis = pick(rng, 0, 300, 600)
	}
}
