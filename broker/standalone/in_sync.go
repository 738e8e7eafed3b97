package standalone

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// NotInSync returns the reason why other nodes cannot be stopped until this one has caught up, or "" if there is none.
// It names no topic, because probes do not log in.
func (b *Broker) NotInSync() string {
	_, image, _ := b.node.snapshot()
	return notInSyncReason(b.node.self, image)
}

// notInSyncReason exempts the first active node if all are behind. Otherwise a load balancer would have no node left.
func notInSyncReason(self metadata.NodeID, image metadata.Image) string {
	behind := awaitedReplicas(self, image)
	if behind == 0 {
		return ""
	}
	for b := range image.Brokers() {
		if b.Node != self && b.Active() && (b.Node < self || awaitedReplicas(b.Node, image) == 0) {
			return fmt.Sprintf("catching up: %d partitions cannot lose another replica until this node is in sync", behind)
		}
	}
	return ""
}

// awaitedReplicas counts the partitions whose ISR lacks the node and has no replica to spare. It omits the replicas that
// cannot catch up, because they are offline or have no leader, and those that a reassignment is adding.
func awaitedReplicas(node metadata.NodeID, image metadata.Image) (n int) {
	for p := range image.PartitionsOf(node) {
		if slices.Contains(p.ISR, node) || len(p.ISR) > image.EffectiveMinISR(p) {
			continue
		}
		if p.Leader != metadata.NoNode && !image.Offline(node, p) && !slices.Contains(p.Adding, node) {
			n++
		}
	}
	return n
}
