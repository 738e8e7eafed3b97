package replication

import (
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/sim/internal/checker/transactions"
)

// checkLastStable checks the last stable offset in a replica's status g against the model. It
// must not pass an open transaction, except for records below the log start, which a rebuilt
// replica never had. Once the replica has all committed records, it must not lag behind the
// first open transaction.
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
