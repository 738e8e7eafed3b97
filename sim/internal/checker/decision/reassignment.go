package decision

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file checks the controller's decisions about reassignments. An entry is one entry of the metadata log, with the
// images before and after it, and the requests that clients have sent so far. A change is the entry's effect on one
// partition, whose state goes from old to next. change.fail takes the rule that is broken, the reason, and the node
// concerned.

// target returns the replicas that a partition has once its reassignment, if any, has completed.
func target(p *metadata.Partition) nodes { return minus(p.Replicas, p.Removing) }

// original returns the replicas that a partition had before its reassignment, if any.
func original(p *metadata.Partition) nodes { return minus(p.Replicas, p.Adding) }

// onlyRemovesCopies reports whether a reassignment removes a replica, even one that it has added, and has no new one
// among its targets.
func onlyRemovesCopies(p *metadata.Partition) bool {
	return isSubset(target(p), original(p)) && len(p.Removing) > 0
}

// checkReassignment checks the cause and the steps of a change of replicas.
func (c change) checkReassignment() {
	old, next := c.old, c.next
	if !slices.Equal(target(old), target(next)) && !c.isRequestedTarget() {
		c.fail("every reassignment has a cause", "no request or plan names these replicas", next.Leader)
	}
	completes := !next.Reassigning() && isSubset(next.Replicas, next.ISR)
	if !isSameSet(original(old), original(next)) && !completes {
		c.fail("a reassignment keeps the original replicas until it completes", "they have changed", next.Leader)
	}
	// If the ISR is exactly the target replicas, this change should have completed the reassignment. The controller may
	// wait while a departing replica is in the ISR, since that may serve reads until its lease expires. It may also
	// wait after an election from the ELR, where the old ISR is empty. Package delay bounds both waits. A tiered
	// partition also waits for the objects of the records that a target replica has skipped, and for a target replica
	// that can use the store. A reassignment that removes a copy and makes none waits for a verification. Under quorum
	// commit, a removal waits for the leader to declare that no member is behind.
	waits := c.after.AwaitsObjects(next) || c.after.FeatureLevel() >= metadata.LevelGuards && onlyRemovesCopies(next) ||
		mayTrail(next) && len(next.Removing) > 0
	// One entry can also fence a restarted leader, which empties the ISR, and elect it again.
	fromELR := len(old.ISR) == 0 || len(old.ISR) == 1 && c.restarted(old.Leader)
	if next.Reassigning() && !fromELR && !waits && isSubset(target(next), next.ISR) && isSubset(next.ISR, target(next)) {
		c.fail("a reassignment completes once it can", "the ISR consists of the target replicas", next.Leader)
	}
}

// isRequestedTarget reports whether the new target replicas are those of a request, of the partition's planned move,
// or of a cancellation.
func (c change) isRequestedTarget() bool {
	want := target(c.next)
	if move, ok := c.before.PlannedMove(c.old.Topic, c.old.Index); ok && slices.Equal(move.Replicas, want) {
		return true
	}
	// pawl's own cancellation puts the leader first.
	leaderFirst := original(c.old)
	if i := slices.Index(leaderFirst, c.old.Leader); i > 0 {
		leaderFirst = slices.Concat(leaderFirst[i:i+1], leaderFirst[:i], leaderFirst[i+1:])
	}
	return c.old.Reassigning() && (slices.Equal(original(c.old), want) || slices.Equal(leaderFirst, want)) || c.requests.assigned(c.topic.Name, want)
}

// checkPlannedMoves checks the moves that the entry plans, starts or completes. A planned move is a reassignment that
// the controller's balance planner has stored in the metadata, and that the controller starts when it can.
func (e *entry) checkPlannedMoves() {
	for move := range e.after.PlannedMoves() {
		next, _ := e.after.Partition(move.Topic, move.Index)
		old, existed := e.before.Partition(move.Topic, move.Index)
		topic, _ := e.after.TopicByID(move.Topic)
		c := change{entry: e, topic: topic, old: old, next: next}
		if earlier, _ := e.before.PlannedMove(move.Topic, move.Index); existed && earlier != move {
			c.checkNewMove(move)
		} else if existed {
			c.checkStartedCopies()
		}
	}
	for move := range e.before.PlannedMoves() {
		_, stillPlanned := e.after.PlannedMove(move.Topic, move.Index)
		next, exists := e.after.Partition(move.Topic, move.Index)
		if stillPlanned || !exists || e.requests.cancelledPlan {
			continue
		}
		old, _ := e.before.Partition(move.Topic, move.Index)
		topic, _ := e.after.TopicByID(move.Topic)
		change{entry: e, topic: topic, old: old, next: next}.checkEndedMove(move)
	}
}

// checkNewMove checks a newly planned move. Its destinations must accept replicas, which a cordoned node does not. It
// must not reduce the partition's number of racks, unless it has fewer replicas or some broker cannot take any.
func (c change) checkNewMove(move *metadata.PlannedMove) {
	current := target(c.next)
	if earlier, ok := c.before.PlannedMove(move.Topic, move.Index); ok {
		current = earlier.Replicas
	}
	for _, node := range minus(move.Replicas, slices.Concat(current, c.next.Replicas)) {
		if !c.after.AcceptsReplicas(node) {
			c.fail("planned moves respect cordons and racks", "the destination accepts no replicas", node)
		}
	}
	for b := range c.after.Brokers() {
		if !b.Active() || b.DiskFull || !c.after.AcceptsReplicas(b.Node) {
			return
		}
	}
	if len(move.Replicas) >= len(current) && countRacks(c.after, move.Replicas) < countRacks(c.after, current) {
		c.fail("planned moves respect cordons and racks", "the move uses fewer racks", move.Replicas[0])
	}
}

// checkStartedCopies checks that a planned move starts to copy only to a node that is ready for it.
func (c change) checkStartedCopies() {
	for _, node := range minus(c.next.Replicas, c.old.Replicas) {
		copies := copiesTo(c.after, node)
		b, _ := c.after.Broker(node)
		canCopy := isActive(c.after, node) && !b.DiskFull && c.old.Leader != metadata.NoNode
		if !canCopy || copies > c.defaults.Int("pawl.rebalance.concurrent.copies") {
			c.fail("planned moves start only when they can proceed", "there is no leader, or the destination is down, full or busy", node)
		}
	}
}

// copiesTo counts the partitions that reassignments are copying to a node.
func copiesTo(image metadata.Image, node metadata.NodeID) (copies int64) {
	for p := range image.Reassigning() {
		if p.Leader != metadata.NoNode && slices.Contains(minus(p.Adding, p.ISR), node) {
			copies++
		}
	}
	return copies
}

// checkEndedMove checks a move that leaves the plan, although nothing was cancelled. It must be complete, with its
// preferred leader elected, unless a request has overridden it or a destination accepts no replicas.
func (c change) checkEndedMove(move *metadata.PlannedMove) {
	next := c.next
	isExcluded := func(node metadata.NodeID) bool { return !c.after.AcceptsReplicas(node) }
	if c.requests.reassigned[partitionName{c.topic.Name, next.Index}] || slices.ContainsFunc(move.Replicas, isExcluded) {
		return
	}
	if !slices.Equal(next.Replicas, move.Replicas) {
		c.fail("planned moves complete", "the move was dropped", move.Replicas[0])
		return
	}
	preferred := next.Replicas[0]
	if IntendedLeader(next) != preferred && slices.Contains(next.ISR, preferred) && fitnessOf(c.after, next, preferred) == healthy {
		c.fail("planned moves complete", "the preferred leader was not elected", preferred)
	}
}
