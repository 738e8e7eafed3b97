package controller

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file has three independent decisions that the active controller makes on a timer, without a request.
// Controller.RunTimers calls them.
//
// Each collects its records in a sequence. sequence.addChange takes a partition's current and requested states, and
// also runs a leader election. Passing the same state twice requests only the election. The mode electionOnline keeps
// the current leader if it can still lead.

// maxChangesPerRound limits the partition changes of one round of preferred elections, as
// in Kafka, and of one round of planned moves.
const maxChangesPerRound = 1000

// ElectPreferredLeaders elects the preferred replica of each partition where it is in sync but not
// the leader. It reports whether partitions remain for another round. Kafka:
// auto.leader.rebalance.enable.
func (c *Controller) ElectPreferredLeaders(image metadata.Image) (res Result, more bool) {
	s := c.newSequence(image)
	for t := range image.AllTopics() {
		for p := range image.Partitions(t.ID) {
			if p.Leader == metadata.NoNode {
				continue
			}
			preferredReplica := p.Replicas[0]
			if p.Leader == preferredReplica || !slices.Contains(p.ISR, preferredReplica) {
				continue
			}
			if len(s.records) == maxChangesPerRound {
				return s.result(nil), true
			}
			s.addChange(p, *p, electionPreferred)
		}
	}
	return s.result(nil), false
}

// ElectLeaderless elects leaders for the leaderless partitions that can have one. That happens if
// the previous controller failed before it committed their elections, or if their topic
// has since enabled unclean elections.
func (c *Controller) ElectLeaderless(image metadata.Image) Result {
	s := c.newSequence(image)
	for p := range image.Leaderless() {
		s.addChange(p, *p, electionOnline)
	}
	return s.result(nil)
}

// CompleteReassignments continues the reassignments that were waiting for a former leader's lease to expire. It
// completes each, or drops the replicas that a cancelled or replaced reassignment was adding. partitions comes
// from Sessions.ReadyHandovers.
func (c *Controller) CompleteReassignments(image metadata.Image, partitions []*metadata.Partition) Result {
	s := c.newSequence(image)
	for _, p := range partitions {
		if to, ok := afterHandover(image, p); ok {
			s.addChange(p, to, electionOnline)
		}
	}
	return s.result(nil)
}
