package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Scaling configures planned replica moves and how nodes join. Zero means off.
type Scaling struct {
	// PlanMillis is the longest pause between two requests to rebalance, drain, cancel
	// or throttle. It applies to runs with Operators.
	PlanMillis int64
	// Continuous also switches continuous rebalancing on and off: 0 or 1.
	Continuous int64
	// Resize adds a topic that follows the size of the cluster: 0 or 1. See Config.Resizes.
	Resize int64
	// Discovery gives non-voters bootstrap servers in place of the voters: 0 or 1.
	Discovery int64
}

func (s *Scaling) fields() []field {
	return []field{
		{"plan_ms", &s.PlanMillis, 0, 1 << 30},
		{"continuous_rebalance", &s.Continuous, 0, 1},
		{"resize", &s.Resize, 0, 1},
		{"discovery", &s.Discovery, 0, 1},
	}
}

func drawScaling(seed uint64) Scaling {
	rng := kernel.Stream(seed, "swarm scaling")
	return Scaling{PlanMillis: pick(rng, 0, 300, 1000), Continuous: rng.Int64N(2), Discovery: rng.Int64N(2), Resize: pick(rng, 0, 1, 1, 1)}
}

// Resizes reports whether the rebalance workload has a topic that follows the size of the cluster. The nodes then have
// no min.insync.replicas. Faults that destroy data are chosen for the run's replication, so the topic must then have the same.
func (c *Config) Resizes() bool {
	hasDefaults := c.Replication == 3 && c.MinISR == 2 && c.FeatureLevels() == LatestLevel
	rebalances := c.Nodes > 1 && c.Operators > 0 && c.Scaling.PlanMillis > 0 && c.FeatureLevels() != FloorLevel
	return c.Scaling.Resize > 0 && rebalances && (hasDefaults || !c.Destroys())
}

// Shrinks reports whether a drain can succeed, in a cluster so small that it takes a replica from that topic.
func (c *Config) Shrinks() bool { return c.Resizes() && c.Nodes <= 3 && c.Replication < c.Nodes }

// favourShrinking makes Shrinks true where it can, and leaves the time for a drain to complete.
func (c *Config) favourShrinking() {
	if c.Resizes() && c.Nodes <= 3 && !c.Destroys() {
		c.Replication = min(c.Replication, c.Nodes-1)
		c.MinISR = min(c.MinISR, c.Replication)
		c.DurationMillis = max(c.DurationMillis, 4000)
	}
}
