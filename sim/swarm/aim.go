package swarm

import (
	"slices"

	"github.com/pawlbroker/pawl/sim/kernel"
)

// drawAim decides how a small or long run aims its faults, and whether it reads back before healing.
func (c *Config) drawAim(seed uint64, size Size) {
	rng, s := kernel.Stream(seed, "swarm aim"), &c.Search
	if !c.HasFaults() {
		return
	}
	s.ReadBackMillis = pick(rng, 0, 0, 1200)
	s.AimPercent = pick(rng, 0, 30, 60, 100)
	s.Burst = pick(rng, 0, 2, 3, 5)
	s.PendingPercent = pick(kernel.Stream(seed, "swarm pending"), 0, 50, 100)
	switch {
	case size == Long:
		s.Burst = 0 // its faults are far apart already
	case rng.IntN(4) == 0: // a sequence leaves little of the quiet time that the checks of delay need
		s.AimPercent, s.PendingPercent, s.Burst = 0, 0, 0
	case c.Nodes > 1 && s.Condition == 0:
		s.StageMillis = pick(rng, 0, 300, 600)
	}
}

// drawDivergenceFaults gives a third of the small clusters one fault that makes replicas lag and one that moves
// leaders, if both are allowed. Otherwise it returns nil. Logs seldom diverge without that combination.
func drawDivergenceFaults(seed uint64, size Size, nodes int64, allowed []Fault) []Fault {
	rng := kernel.Stream(seed, "swarm divergence")
	lag, failover := oneOf(rng, SlowPeer, SlowPeer, OneWay, Isolate), oneOf(rng, Restart, Restart, Kill, Kill, Power, Pause)
	if size != Small || nodes < 3 || rng.IntN(3) > 0 || !slices.Contains(allowed, lag) || !slices.Contains(allowed, failover) {
		return nil
	}
	return []Fault{lag, failover}
}

// favourDivergence makes failovers quick, and lets leaders accept writes that their followers lack.
func (c *Config) favourDivergence(seed uint64) {
	rng := kernel.Stream(seed, "swarm divergence settings")
	c.Replication, c.MinISR = max(c.Replication, 3), pick(rng, 1, 2)
	if c.Hasty == 0 {
		c.Voters = pick(rng, 1, 1, 3) // with one voter, elections go on while two other nodes are out
	}
	c.SessionMillis, c.LagMillis = 600, 1000
	c.NetMicros, c.DiskMicros = min(c.NetMicros, 3000), min(c.DiskMicros, 5000)
	c.Acks, c.PatienceMillis = pick(rng, 1, 1, -1), pick(rng, 100, 100, 500)
	c.Search.Burst, c.Search.AimPercent, c.Search.StageMillis = pick(rng, 3, 5), pick(rng, 0, 30, 60), pick(rng, 300, 500)
	c.Search.PendingPercent = pick(rng, 0, 50, 100, 100)
	c.Search.Condition = 0
}
