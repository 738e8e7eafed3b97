package replication

import (
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/sim/internal/checker/transactions"
)

// checkLastStable checks the last stable offset in a replica's status against the cleanup model. The offset must
// not pass an open transaction, except for records below the local log, which a rebuilt replica never had. Once
// the replica has all committed records, the offset must not lag behind the first open transaction. Nothing is
// checked after an unclean election (Diverged).
func (c *Checker) checkLastStable(node *nodeState, status partition.Glance) {
	model := c.cleanupModel(status.Log)
	replica := node.replica(status.Log)
	if model == nil || model.Diverged || len(replica.truncations) > 0 {
		return
	}
	// model.LastStable(from) is the first offset of an open transaction at or after from, or else the high
	// watermark.
	if atMost := model.LastStable(max(status.LogStart, c.localStart(status))); status.LastStable > atMost {
		c.Violate(transactions.CheckUncommitted, "a replica's last stable offset is too high: %s on node %d has %d, want at most %d",
			replica.name(status.Log), node.id, status.LastStable, atMost)
	}
	if atLeast := model.LastStable(0); status.HighWatermark == model.HighWatermark() && status.LastStable < atLeast {
		c.Violate(transactions.CheckLastStable, "a replica misses a marker: %s on node %d has %d, want at least %d",
			replica.name(status.Log), node.id, status.LastStable, atLeast)
	}
}
