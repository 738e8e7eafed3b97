package swarm

import "github.com/pawlbroker/pawl/sim/kernel"

// Scaling configures planned replica moves and how nodes join. Zero means off.
type Scaling struct {
	// PlanMillis is the longest pause between two requests to rebalance, drain, cancel
	// or throttle. It applies to runs with Operators.
	PlanMillis int64
	// Continuous also switches continuous rebalancing on and off: 0 or 1.
	Continuous int64
	// Discovery gives non-voters bootstrap servers in place of the voters: 0 or 1.
	Discovery int64
}

func (s *Scaling) fields() []field {
	return []field{
		{"plan_ms", &s.PlanMillis, 0, 1 << 30},
		{"continuous_rebalance", &s.Continuous, 0, 1},
		{"discovery", &s.Discovery, 0, 1},
	}
}

func drawScaling(seed uint64) Scaling {
	rng := kernel.Stream(seed, "swarm scaling")
	return Scaling{PlanMillis: pick(rng, 0, 300, 1000), Continuous: rng.Int64N(2), Discovery: rng.Int64N(2)}
}
