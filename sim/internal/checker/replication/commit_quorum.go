package replication

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// checkWriteQuorum checks which nodes have synced the batch that a leader has just committed under quorum commit. They must
// be a majority of the replicas and min.insync.replicas, or else the whole ISR, and span racks if the ISR does. A copy
// counts even if a fault has destroyed it since.
func (c *commitChecker) checkWriteQuorum(leader *replicaState, batch batchEntry) {
	// If the leader has just applied metadata, it may have committed under a state in between.
	if !leader.process.isLeader || leader.node.imageChanged || c.Host.Image == nil {
		return
	}
	image := c.Host.Image(leader.node.index())
	p, ok := image.Partition(leader.id.Topic, leader.id.Partition)
	if !ok || p.Quorum.MaxBehind == 0 || p.Leader != leader.node.id {
		return
	}
	synced := c.partitionModel(leader.id).syncedOn[batchKey{batch.epoch, batch.base}]
	copies := slices.DeleteFunc(slices.Clone(p.ISR), func(id metadata.NodeID) bool { return synced&(1<<id) == 0 })
	inOtherRack := func(id metadata.NodeID) bool {
		own, _ := image.Broker(p.Leader)
		other, ok := image.Broker(id)
		return ok && other.Rack != own.Rack
	}
	replicas := max(len(p.Replicas)-len(p.Adding), len(p.Replicas)-len(p.Removing)) // before or after a reassignment
	needed := max(image.EffectiveMinISR(p), min(len(p.ISR), replicas/2+1))
	if len(copies) < needed || slices.ContainsFunc(p.ISR, inOtherRack) && !slices.ContainsFunc(copies, inOtherRack) {
		c.Violate("a commit has a write quorum across racks", "%s: offset %d is committed with copies on %v, want %d; %v",
			leader.name(), batch.base, copies, needed, p)
	}
}
