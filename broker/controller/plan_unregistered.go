package controller

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/controller/balance"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// A node that has been unregistered stays in the replica lists of its partitions. A reassignment that keeps
// such a replica can never complete, because the replica never gets in sync. The rebalances and drains that
// an operator requests therefore also plan to move the replicas off unregistered nodes.
//
// A planBuilder (plan.go) has the planner's input: pl.nodes and pl.partitions. Its planMoves method runs the planner,
// and adds a planned move to pl.records for each partition that must change.

// drainUnregistered finds the unregistered nodes that hold a replica of a partition for which affected is
// true, and returns them. It marks them as draining in the planner's input, so that the plan moves all
// their replicas away.
func (pl *planBuilder) drainUnregistered(affected func(*balance.Partition) bool) (draining []metadata.NodeID) {
	for _, n := range pl.nodes {
		if _, registered := pl.image.Broker(n.ID); registered {
			continue
		}
		for i := range pl.partitions {
			if p := &pl.partitions[i]; slices.Contains(p.Replicas, n.ID) && affected(p) {
				pl.nodeEntry(n.ID).State = balance.Draining
				draining = append(draining, n.ID)
				break
			}
		}
	}
	return draining
}

// planEvenLoad plans a rebalance that evens out the load and moves replicas off unregistered nodes. A replica that no
// other node can take stays where it is. If there is an unregistered node and nothing at all can move, it
// returns an error, so that the operator does not take the cluster for balanced.
func (pl *planBuilder) planEvenLoad() error {
	unregistered := pl.drainUnregistered(func(*balance.Partition) bool { return true })
	hasUnregistered := len(unregistered) > 0
	// To get replicas off unregistered nodes, the plan may leave a partition in fewer racks, and skips the
	// partitions that cannot move.
	const restoreLeaders = true
	err := pl.planMoves(balance.Options{Rebalance: true, AllowFewerRacks: hasUnregistered, BestEffort: hasUnregistered}, restoreLeaders)
	planIsEmpty := len(pl.records) == 0 && pl.image.PlannedMoveCount() == 0
	if err == nil && hasUnregistered && planIsEmpty {
		return fmt.Errorf("%w: the replicas of the unregistered node %d cannot move; add a node, or see the reason with pawl cluster drain %[2]d --dry-run",
			metadata.ErrInvalidReplicaAssignment, unregistered[0])
	}
	return err
}
