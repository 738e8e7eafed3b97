package controller

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
)

// AdvancePlan starts planned moves as reassignments and retires the finished ones. A planned move is a
// metadata record with the replicas that a partition is to get. AdvancePlan depends on the image alone, so
// a new controller resumes where the last one stopped.
//
// A move is disruptive if it changes the leader or removes a replica, because the new leader epoch stalls
// the partition briefly. AdvancePlan starts at most maxDisruptive of those, and returns how many.
func (c *Controller) AdvancePlan(image metadata.Image, maxDisruptive int) (res Result, disruptiveStarted int) {
	s := c.newSequence(image)
	maxCopies := int(s.brokerConfig().Int("pawl.rebalance.concurrent.copies"))
	copying := copiesInProgress(image)
	excluded := func(n metadata.NodeID) bool { return !image.AcceptsReplicas(n) }
	// busy reports whether a node cannot begin to copy another replica now.
	busy := func(n metadata.NodeID) bool {
		return copying[n] >= maxCopies || !isActive(image, n) || diskFull(image, n)
	}

	for move := range image.PlannedMoves() {
		p, _ := image.Partition(move.Topic, move.Index)
		added := without(move.Replicas, p.Replicas)
		isDisruptive := move.Replicas[0] != p.Leader || len(without(p.Replicas, move.Replicas)) > 0
		switch {
		case len(s.records) >= maxChangesPerRound:
			return s.result(nil), disruptiveStarted
		case moveStarted(p, move) && (p.Reassigning() || p.Quorum.HandingOver()): // still copying, or changing its leader
		case moveStarted(p, move):
			assert.Reached("controller: planned move completed")
			// The reassignment is done. Elect the preferred leader, and remove the move from the plan.
			next := s.buildPartitionChange(p, *p, electionPreferred)
			if next != nil {
				s.records = append(s.records, next)
			}
			if next == nil || !next.Quorum.HandingOver() {
				s.records = append(s.records, removeMoveRecord(p))
			}
		case slices.ContainsFunc(added, excluded): // a target no longer accepts replicas: drop the move
			s.records = append(s.records, removeMoveRecord(p))
		case isDisruptive && disruptiveStarted >= maxDisruptive: // left for a later call
		case p.Leader != metadata.NoNode && !slices.ContainsFunc(added, busy):
			// There is a leader to copy from and every new replica can begin, so start the reassignment. An
			// online election keeps the current leader if it can. A move that matches no case waits for a
			// later call.
			s.addChange(p, s.withReassignment(p, move.Replicas), electionOnline)
			if isDisruptive {
				disruptiveStarted++
			}
			for _, n := range added {
				copying[n]++
			}
		}
	}
	return s.result(nil), disruptiveStarted
}

// copiesInProgress returns the number of replicas that each node is copying from a leader.
func copiesInProgress(image metadata.Image) map[metadata.NodeID]int {
	copying := map[metadata.NodeID]int{}
	for p := range image.Reassigning() {
		for _, n := range without(p.Adding, p.ISR) {
			if p.Leader != metadata.NoNode {
				copying[n]++
			}
		}
	}
	return copying
}

// cancelPlan removes all planned moves and reverts the reassignments that they started.
func cancelPlan(s *sequence) {
	for move := range s.image.PlannedMoves() {
		p, _ := s.image.Partition(move.Topic, move.Index)
		if p.Reassigning() && moveStarted(p, move) {
			s.addChange(p, s.withReassignment(p, restoredReplicas(p)), electionOnline)
		}
		s.records = append(s.records, removeMoveRecord(p))
	}
}

// moveStarted reports whether p already has the move's replicas, or is being reassigned to them.
func moveStarted(p *metadata.Partition, move *metadata.PlannedMove) bool {
	return slices.Equal(targetReplicas(p), move.Replicas)
}

// removeMoveRecord returns the record that removes a partition from the plan: a PlannedMove without replicas.
func removeMoveRecord(p *metadata.Partition) metadata.Record {
	return &metadata.PlannedMove{Topic: p.Topic, Index: p.Index}
}
