package monitor

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// ready decides whether clients should be sent to this node.
//
// Partitions keep serving without a controller. If every node then failed its readiness
// probe, a load balancer would turn that into a total outage. So a node stays ready through
// an election, and afterwards unless another node is a better choice or nothing can serve.
func ready(v *view, disconnectedAt clock.Instant, grace time.Duration) bool {
	if v.Phase != "serving" || v.fenced(v.Node) {
		return false
	}
	if v.connected() || v.now.Add(-grace) < disconnectedAt {
		return true
	}
	for _, p := range v.peers.reporting(v.now) {
		if p.report.Connected && p.reportedAt >= disconnectedAt.Add(grace) {
			return false // the cluster has a controller, and this node's metadata is stale
		}
	}
	unreachable := func(node metadata.NodeID) bool { return !v.reachable(node) }
	for t := range v.Image.Topics() {
		for p := range v.Image.Partitions(t.ID) {
			if p.Leader != metadata.NoNode && !slices.ContainsFunc(p.ISR, unreachable) {
				return true
			}
		}
	}
	return false
}
