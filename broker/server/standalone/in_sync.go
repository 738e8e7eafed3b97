package standalone

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// NotInSync returns the reason why other nodes cannot be stopped until this one has caught up, or "" if there is none.
// It names no topic, because probes do not log in.
func (b *Broker) NotInSync() string {
	_, image, _ := b.node.snapshot()
	return notInSyncReason(b.node.self, image, b.trailingNodes())
}

// notInSyncReason exempts the first active node if all are behind. Otherwise a load balancer would have no node left.
func notInSyncReason(self metadata.NodeID, image metadata.Image, trailing []metadata.NodeID) string {
	behind := awaitedReplicas(self, image, trailing)
	if behind == 0 {
		return ""
	}
	for b := range image.Brokers() {
		if b.Node != self && b.Active() && (b.Node < self || awaitedReplicas(b.Node, image, trailing) == 0) {
			return fmt.Sprintf("catching up: %d partitions cannot lose another replica until this node is in sync", behind)
		}
	}
	return ""
}

// awaitedReplicas counts the partitions that have no replica to spare until the node has caught up. It omits the replicas that
// cannot catch up, because they are offline or have no leader, and those that a reassignment is adding.
func awaitedReplicas(node metadata.NodeID, image metadata.Image, trailing []metadata.NodeID) (n int) {
	for p := range image.PartitionsOf(node) {
		behind := trailingFollowers(p, trailing)
		isCurrent := slices.Contains(p.ISR, node) && !slices.Contains(behind, node)
		isConfirmed := node == p.Leader || !awaitsDeclaration(p)
		if isConfirmed && (isCurrent || len(p.ISR)-len(behind) > image.EffectiveMinISR(p)) {
			continue
		}
		if p.Leader != metadata.NoNode && !image.Offline(node, p) && !slices.Contains(p.Adding, node) {
			n++
		}
	}
	return n
}

// trailingNodes returns the nodes that trail far in some partition, according to the leaders' last health reports.
func (b *Broker) trailingNodes() (nodes []metadata.NodeID) {
	for _, p := range b.ClusterHealth().Notices {
		if p.Kind == health.ReplicaTrailing && p.Node != nil && !slices.Contains(nodes, metadata.NodeID(*p.Node)) {
			nodes = append(nodes, metadata.NodeID(*p.Node))
		}
	}
	return nodes
}

// trailingFollowers returns the members of the ISR of p that may be far behind, because they are among the trailing nodes.
func trailingFollowers(p *metadata.Partition, trailing []metadata.NodeID) (followers []metadata.NodeID) {
	for _, n := range trailing {
		if slices.Contains(p.ISR, n) && !p.IsComplete(n) {
			followers = append(followers, n)
		}
	}
	return followers
}

// awaitsDeclaration reports whether, under quorum commit, the leader has yet to confirm that the followers have caught up
// after an election, after a member has left the ISR, or for a handover.
func awaitsDeclaration(p *metadata.Partition) bool {
	q := p.Quorum
	return q.Active() && (q.Epoch != p.LeaderEpoch || len(p.ELR) > 0 || q.HandingOver())
}
