package controller

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/internal/control/balance"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// A reassignment cannot complete while one of its target replicas is on an unregistered node,
// so a plan that an operator has asked for replaces such replicas.

// drainUnregistered marks as draining the unregistered nodes that are replicas of an affected
// partition, and returns them.
func (pl *planning) drainUnregistered(affected func(*balance.Partition) bool) (nodes []metadata.NodeID) {
	for _, n := range pl.nodes {
		if _, registered := pl.image.Broker(n.ID); registered {
			continue
		}
		for i := range pl.partitions {
			if p := &pl.partitions[i]; slices.Contains(p.Replicas, n.ID) && affected(p) {
				pl.node(n.ID).State, nodes = balance.Draining, append(nodes, n.ID)
				break
			}
		}
	}
	return nodes
}

// even plans a rebalance that evens out the load and moves replicas off unregistered nodes. Such a
// replica stays where it is if no other node can take it. That is an error only if the plan is otherwise
// empty.
func (pl *planning) even() error {
	unregistered := pl.drainUnregistered(func(*balance.Partition) bool { return true })
	some := len(unregistered) > 0
	err := pl.plan(balance.Options{Even: true, FewerRacks: some, BestEffort: some}, true)
	if err == nil && some && len(pl.records)+pl.image.PlannedMoveCount() == 0 {
		return fmt.Errorf("%w: the replicas of the unregistered node %d cannot move; add a node, or see the reason with pawl cluster drain %[2]d --dry-run",
			metadata.ErrInvalidReplicaAssignment, unregistered[0])
	}
	return err
}
