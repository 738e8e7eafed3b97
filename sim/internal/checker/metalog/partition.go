package metalog

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
)

// CheckPartition checks a partition that has changed in the newest image. old is nil if the partition is new.
func (c *Checker) CheckPartition(name history.Partition, old, p *metadata.Partition) {
	c.checkPartitionState(c.newest, name, p)
	if old != nil {
		c.checkTransition(name, old, p)
		c.checkISRShrink(name, old, p)
	}
}

// checkPartitionState checks the invariants of a partition's leader, ISR and ELR in an
// image.
func (c *Checker) checkPartitionState(image metadata.Image, name history.Partition, p *metadata.Partition) {
	memberOf := func(list []metadata.NodeID) func(metadata.NodeID) bool {
		return func(id metadata.NodeID) bool { return slices.Contains(list, id) }
	}
	notMemberOf := func(list []metadata.NodeID) func(metadata.NodeID) bool {
		return func(id metadata.NodeID) bool { return !slices.Contains(list, id) }
	}
	switch {
	case slices.ContainsFunc(p.ISR, notMemberOf(p.Replicas)), slices.ContainsFunc(p.ELR, notMemberOf(p.Replicas)):
		c.host.Violate("ISR members are replicas", "%s: %v", name, p)
	case slices.ContainsFunc(p.ISR, memberOf(p.ELR)):
		c.host.Violate("ISR and ELR are disjoint", "%s: %v", name, p)
	case p.Leader != metadata.NoNode && !slices.Contains(p.ISR, p.Leader):
		c.host.Violate("leaders are in sync", "%s: %v", name, p)
	case len(p.ISR) >= image.EffectiveMinISR(p) && len(p.ELR) > 0 && p.Quorum.MaxBehind == 0:
		c.host.Violate("ELR is empty at min ISR", "%s: %v, want %d in sync", name, p, image.EffectiveMinISR(p))
	}
	if slices.ContainsFunc(p.ISR, func(id metadata.NodeID) bool { return image.Offline(id, p) }) {
		c.host.Violate("ISR members are not offline", "%s: %v", name, p)
	}
	if len(c.offsets) == 1 {
		return
	}
	for _, id := range p.ISR {
		if b, ok := image.Broker(id); !ok || b.Fenced {
			c.host.Violate("ISR members are not fenced", "%s: node %d; %v", name, id, p)
		}
	}
}

// checkTransition checks the change between two states of a partition.
func (c *Checker) checkTransition(name history.Partition, old, p *metadata.Partition) {
	switch {
	case p.LeaderEpoch < old.LeaderEpoch || p.Epoch < old.Epoch:
		c.host.Violate("partition epochs are monotonic", "%s: from %v to %v", name, old, p)
	case p.LeaderEpoch == old.LeaderEpoch && p.Leader != old.Leader:
		c.host.Violate("a leader change bumps the epoch", "%s: from %v to %v", name, old, p)
	}
	// Two checks of reassignments follow. A node may apply several changes at once, of which only the last
	// is seen here, so both apply only if the partition epochs are consecutive.
	//
	// First, a new replica must be in Adding or in the ISR.
	for _, id := range p.Replicas {
		isNew := p.Epoch == old.Epoch+1 && !slices.Contains(old.Replicas, id)
		if isNew && !slices.Contains(p.Adding, id) && !slices.Contains(p.ISR, id) {
			c.host.Violate("a new replica is being added or in the ISR", "%s: from %v to %v", name, old, p)
		}
	}
	// Second, a reassignment may complete only when all its target replicas are in the ISR.
	if completesReassignment(old, p) && !slices.Equal(slices.Sorted(slices.Values(p.Replicas)), slices.Sorted(slices.Values(p.ISR))) {
		c.host.Violate("reassignment waits for all target replicas", "%s: from %v to %v", name, old, p)
	}
}

// completesReassignment reports whether old has a reassignment in progress, and next directly follows it and
// shows the reassignment as completed rather than cancelled: nothing is in progress, the added replicas are
// present, and the removed ones are gone.
func completesReassignment(old, next *metadata.Partition) bool {
	if next.Epoch != old.Epoch+1 || len(next.Adding) > 0 || len(next.Removing) > 0 {
		return false
	}
	wasInProgress := false
	for _, id := range slices.Concat(old.Adding, old.Removing) {
		adding := slices.Contains(old.Adding, id)
		if adding && slices.Contains(old.Removing, id) {
			continue // it belongs to an abandoned reassignment
		}
		wasInProgress = true
		if adding != slices.Contains(next.Replicas, id) {
			return false
		}
	}
	return wasInProgress
}

// checkISRShrink checks that no active replica leaves the ISR without a fault or a leader change. That would mean
// that its replication has stalled.
func (c *Checker) checkISRShrink(name history.Partition, old, p *metadata.Partition) {
	if p.LeaderEpoch != old.LeaderEpoch {
		return
	}
	for _, id := range old.ISR {
		b, ok := c.newest.Broker(id)
		leftISR := slices.Contains(p.Replicas, id) && !slices.Contains(p.ISR, id)
		if ok && b.Active() && leftISR && !c.host.MayLag(p.Leader, id) {
			c.host.Violate("healthy replicas stay in the ISR", "%s: node %d was removed, from %v to %v", name, id, old, p)
		}
	}
}
