package replication

import (
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/sim/internal/checker/transactions"
)

// checkLastStable checks a replica's last stable offset against the committed markers. A replica
// that was rebuilt need not know of open records that retention has deleted.
func (c *Checker) checkLastStable(n *node, g partition.Glance) {
	m, l := c.model(g.Log), n.replica(g.Log)
	if m == nil || m.Diverged || len(l.truncations) > 0 {
		return
	}
	if atMost := m.LastStable(g.LogStart); g.LastStable > atMost {
		c.Violate(transactions.CheckUncommitted, "a replica's last stable offset is too high: %s on node %d has %d, want at most %d", l.name(g.Log), n.id, g.LastStable, atMost)
	}
	if atLeast := m.LastStable(0); g.HighWatermark == m.End() && g.LastStable < atLeast {
		c.Violate(transactions.CheckLastStable, "a replica misses a marker: %s on node %d has %d, want at least %d", l.name(g.Log), n.id, g.LastStable, atLeast)
	}
}
