package controller

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// partialCopies is the set of replicas that reassignments are adding, and that have never been in sync. The leader has
// served each of their batches intact since the reassignment began, so dropping one needs no verification.
//
// Only the active controller's memory has the set. A replica that another controller has added is not in it.
type partialCopies map[addedReplica]bool

type addedReplica struct {
	partition partitionID
	node      metadata.NodeID
}

// observe takes the current and the requested state of a partition.
func (c partialCopies) observe(p, to *metadata.Partition) {
	for _, n := range to.Adding {
		r := addedReplica{partitionID{p.Topic, p.Index}, n}
		if slices.Contains(p.ISR, n) {
			delete(c, r)
		} else if c != nil && !slices.Contains(p.Replicas, n) {
			c[r] = true
		}
	}
}

// dispensable returns the partial copies of p. Without a leader there are none, since one may be all that is left.
func (c partialCopies) dispensable(p *metadata.Partition) []metadata.NodeID {
	return slices.DeleteFunc(without(p.Adding, slices.Concat(p.ISR, p.ELR)), func(n metadata.NodeID) bool {
		return p.Leader == metadata.NoNode || !c[addedReplica{partitionID{p.Topic, p.Index}, n}]
	})
}

// prune forgets the replicas that are no longer being added.
func (c partialCopies) prune(image metadata.Image) {
	for r := range c { //pawl:unordered the entries are independent
		if p, ok := image.Partition(r.partition.topic, r.partition.index); !ok || !slices.Contains(p.Adding, r.node) {
			delete(c, r)
		}
	}
}
