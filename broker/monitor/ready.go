package monitor

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// isReady reports whether clients should be sent to this node. disconnectedAt is when it lost contact with
// the controller, or clock.Never. For the period grace after that the node stays ready regardless, which
// allows for an election.
func isReady(v *view, disconnectedAt clock.Instant, grace time.Duration) bool {
	if v.Phase != "serving" || v.isFenced(v.Node) || v.quorumLoss != nil && v.quorumLoss.Disputed {
		return false
	}
	// Partitions keep serving without a controller. If every node then failed its readiness probe, a
	// load balancer would turn that into a total outage. So after the grace period the node stays ready,
	// unless a peer still reaches a controller or no partition can be served.
	if v.hasControllerContact() || v.now.Add(-grace) < disconnectedAt {
		return true
	}
	for _, p := range v.peers.withRecentReport(v.now) {
		// A report from within the grace period may predate the loss of the controller, and proves nothing.
		if p.report.Connected && p.reportedAt >= disconnectedAt.Add(grace) {
			return false // the cluster has a controller, and this node's metadata is stale
		}
	}
	// Without a controller no leader is elected and no ISR shrinks. So a partition can be served only if it
	// has a leader and its whole ISR is reachable.
	unreachable := func(node metadata.NodeID) bool { return !v.isReachable(node) }
	for t := range v.Image.Topics() {
		for p := range v.Image.Partitions(t.ID) {
			if p.Leader != metadata.NoNode && !slices.ContainsFunc(p.ISR, unreachable) {
				return true
			}
		}
	}
	return false
}
