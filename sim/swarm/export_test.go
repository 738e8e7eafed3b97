package swarm

import "time"

// Draw returns the configuration of size Full that a seed draws before the user's choices apply.
func Draw(seed uint64, nodes int, duration time.Duration, faults []Fault) Config {
	c := Options{Size: Full, Nodes: nodes, Duration: duration}.draw(seed, faults)
	c.dropStoreFaults()
	return c
}
