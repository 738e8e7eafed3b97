package controller

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/internal/control/balance"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// A node that has been unregistered stays in the replica lists of its partitions. A reassignment that keeps
// such a replica can never complete, because the replica never gets in sync. The rebalances and drains that
// an operator requests therefore also plan to move the replicas off unregistered nodes.
//
// A planning (plan.go) is the planner's input: pl.nodes and pl.partitions. Its plan method runs the planner,
// and adds a planned move to pl.records for each partition that must change.

// drainUnregistered finds the unregistered nodes that hold a replica of a partition for which affected is
// true, and returns them. It marks them as draining in the planner's input, so that the plan moves all
// their replicas away.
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

// even plans a rebalance that evens out the load and moves replicas off unregistered nodes. A replica that no
// other node can take stays where it is. If there is an unregistered node and nothing at all can move, even
// returns an error, so that the operator does not take the cluster for balanced.
func (pl *planning) even() error {
	unregistered := pl.drainUnregistered(func(*balance.Partition) bool { return true })
	some := len(unregistered) > 0
	// To get replicas off unregistered nodes, the plan may leave a partition in fewer racks, and skips the
	// partitions that cannot move. The last argument also plans the return of preferred leaders.
	err := pl.plan(balance.Options{Even: true, FewerRacks: some, BestEffort: some}, true)
	// The plan is empty if there are neither new moves (pl.records) nor earlier ones.
	if err == nil && some && len(pl.records)+pl.image.PlannedMoveCount() == 0 {
		return fmt.Errorf("%w: the replicas of the unregistered node %d cannot move; add a node, or see the reason with pawl cluster drain %[2]d --dry-run",
			metadata.ErrInvalidReplicaAssignment, unregistered[0])
	}
	return err
}
