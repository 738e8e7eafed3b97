package observer

import "github.com/pawlbroker/pawl/sim/internal/cluster"

// handoverChecker checks that a controlled shutdown moves leadership wherever it can.
type handoverChecker struct{ base }

func (c handoverChecker) StoppedCleanly(m *cluster.Machine) {
	image := c.Check.Newest()
	for p := range image.PartitionsOf(m.NodeID()) {
		if p.Leader != m.NodeID() {
			continue
		}
		for _, other := range p.ISR {
			if b, ok := image.Broker(other); ok && other != m.NodeID() && b.Active() {
				c.Check.Violate("controlled shutdown transfers leadership", "%s still leads %v although %s is in sync",
					m.Name, p, c.Machine(other).Name)
			}
		}
	}
}
