package decision

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file checks the controller's leader elections. A change is what one entry of the metadata log does to one
// partition: old and next are the partition's states, and before and after are the whole metadata images.
//
// If the ISR is empty, the leader comes from the eligible leader replicas (ELR). Those that have restarted
// (Partition.Restarted) may have lost records. So they report their logs, and the controller elects the most
// advanced. That is called a comparison of logs.

// fitness orders the in-sync replicas as leaders, from the best to the worst.
type fitness int

const (
	healthy        fitness = iota
	demoted                // its node predicts its own failure
	noStore                // the partition is tiered, and its node cannot use the object store
	demotedNoStore         // and it is demoted too, or has skipped uploaded records
	full                   // its directory is full
	departing              // a reassignment removes it
	unavailable
)

func fitnessOf(image metadata.Image, p *metadata.Partition, node metadata.NodeID) fitness {
	skippers, _ := image.SkippedBy(p, node)
	switch {
	case !isAvailable(image, p, node):
		return unavailable
	case slices.Contains(p.Removing, node):
		return departing
	case isFull(image, p, node):
		return full
	case image.LacksStore(p, node) && (node == image.Demoted() || len(skippers) > 0):
		return demotedNoStore
	case image.LacksStore(p, node):
		return noStore
	case node == image.Demoted():
		return demoted
	}
	return healthy
}

// bestLeader returns the fittest of the candidates, and among equals the first in the order of the replicas.
func bestLeader(image metadata.Image, p *metadata.Partition, candidates nodes) (metadata.NodeID, fitness) {
	best, bestFitness := metadata.NoNode, unavailable
	for _, node := range p.Replicas {
		if f := fitnessOf(image, p, node); f < bestFitness && slices.Contains(candidates, node) {
			best, bestFitness = node, f
		}
	}
	return best, bestFitness
}

// trustedELR returns the ELR members that may be elected without a comparison of logs.
func trustedELR(p *metadata.Partition) nodes {
	if len(p.ELR) == 1 {
		return p.ELR
	}
	return minus(p.ELR, p.Restarted)
}

// missedLeader returns a replica that must replace the partition's leader, or NoNode.
func missedLeader(image metadata.Image, p *metadata.Partition) metadata.NodeID {
	if mayTrail(p) {
		return missedQuorumLeader(image, p)
	}
	candidates := p.ISR
	if len(candidates) == 0 {
		candidates = trustedELR(p)
	}
	best, bestFitness := bestLeader(image, p, candidates)
	if !isAvailable(image, p, p.Leader) || isFull(image, p, p.Leader) && bestFitness < full {
		return best
	}
	return metadata.NoNode
}

// checkMissedElection checks that the entry leaves no partition without a leader, or with one that is shutting down
// or has a full disk, if a better replica exists. A new partition may start in a full directory, so only the entry
// that brings such a state about is at fault.
func (c change) checkMissedElection() {
	better := missedLeader(c.after, c.next)
	if better != metadata.NoNode && missedLeader(c.before, c.old) == metadata.NoNode {
		c.fail("a replica that should lead is elected", "a better leader is available", better)
	}
}

// isForced reports whether the change is an unclean election of a replica that an operator has named.
func (c change) isForced() bool {
	return c.next.UncleanEpoch != c.old.UncleanEpoch && c.requests.unclean[c.topic.Name]
}

// isUnclean reports whether the change elects a leader that may lack committed records.
func (c change) isUnclean() bool {
	electsLeader := c.next.LeaderEpoch != c.old.LeaderEpoch && c.next.Leader != metadata.NoNode
	return c.next.Recovering && electsLeader || c.isForced()
}

// checkEpochs checks that the partition epoch rises with every change, that the leader epoch rises when a replica is
// removed and never without a cause, and that UncleanEpoch records the unclean elections and no others.
func (c change) checkEpochs() {
	old, next := c.old, c.next
	rose := next.LeaderEpoch > old.LeaderEpoch
	removesReplica := !isSubset(old.Replicas, next.Replicas)
	switch {
	case next.Epoch <= old.Epoch:
		c.fail("epochs rise exactly when they must", "the partition epoch did not rise", next.Leader)
	case removesReplica && !rose:
		c.fail("epochs rise exactly when they must", "a removed replica is not fenced", next.Leader)
	case rose && next.Leader == old.Leader && !removesReplica && !c.restarted(old.Leader) && !c.isForced():
		c.fail("epochs rise exactly when they must", "the leader epoch rose without a cause", next.Leader)
	case c.after.FeatureLevel() >= metadata.LevelRecovery && c.isUnclean() && !old.Recovering && next.UncleanEpoch != next.LeaderEpoch:
		c.fail("epochs rise exactly when they must", "an unclean election is not recorded", next.Leader)
	case !c.isUnclean() && next.UncleanEpoch != old.UncleanEpoch:
		c.fail("epochs rise exactly when they must", "a clean election is recorded as unclean", next.Leader)
	}
}

// checkElection checks the cause of a change of leader, and the choice of the new one.
func (c change) checkElection() {
	old, next := c.old, c.next
	switch {
	case next.Leader == old.Leader || next.Leader == metadata.NoNode || c.isForced():
	case !isAvailable(c.after, next, next.Leader):
		c.fail("the best replica is elected", "the new leader is fenced, shutting down or offline", next.Leader)
	case c.isUnclean():
		c.checkUncleanElection()
	case c.leaderCouldStay():
		c.checkVoluntaryElection()
	case slices.Contains(old.ELR, next.Leader) && !slices.Contains(next.ISR, old.Leader):
		c.checkElectionFromELR()
	default:
		if best, _ := bestLeader(c.after, next, next.ISR); best != next.Leader {
			c.fail("the best replica is elected", "another in-sync replica is a better leader", best)
		}
	}
}

// leaderCouldStay reports whether no failure, shutdown, full disk or reassignment calls for another leader.
func (c change) leaderCouldStay() bool {
	next, leader := c.next, c.old.Leader
	if !slices.Contains(next.ISR, leader) || !isAvailable(c.after, next, leader) {
		return false
	}
	if isFull(c.after, next, leader) && fitnessOf(c.after, next, next.Leader) < full {
		return false
	}
	if c.after.LacksStore(next, leader) && fitnessOf(c.after, next, next.Leader) < noStore {
		return false
	}
	// A departing leader stays until all target replicas are in sync. The exception is a leader that is in Adding too:
	// it was added by a reassignment that has since been cancelled or replaced.
	mustDepart := isSubset(target(next), next.ISR) || slices.Contains(next.Adding, leader)
	return !(slices.Contains(next.Removing, leader) && mustDepart)
}

// checkVoluntaryElection checks an election that replaces a working leader. It must be a demotion, or the election
// of the preferred replica on request, on schedule or at the end of a planned move.
func (c change) checkVoluntaryElection() {
	old, next := c.old, c.next
	_, planned := c.before.PlannedMove(old.Topic, old.Index)
	preferredIsDue := planned || c.rebalanceDue || c.requests.askedForPreferred(c.topic.Name, old.Index)
	isPreferred := next.Leader == next.Replicas[0] && preferredIsDue
	switch {
	case !isPreferred && old.Leader != c.after.Demoted(), !isSameSet(old.ISR, next.ISR):
		c.fail("every election has a cause", "the former leader could have stayed", old.Leader)
	case fitnessOf(c.after, next, next.Leader) == noStore && c.after.LacksStore(next, old.Leader):
	case fitnessOf(c.after, next, next.Leader) != healthy:
		c.fail("the best replica is elected", "a demoted or full replica displaces a working leader", next.Leader)
	}
}

// checkElectionFromELR checks that a restarted replica is elected only by a comparison of logs. A comparison has an
// entry of its own, so an entry that changes a broker (delta.Brokers) is not one. It also checks that no ELR member
// that has kept running is fitter than the new leader.
func (c change) checkElectionFromELR() {
	old, leader := c.old, c.next.Leader
	needsComparison := len(c.next.ELR) > 0 && !c.topic.Config(c.defaults).UncleanLeaderAllowed
	hasRestarted := slices.Contains(old.Restarted, leader) || c.restarted(leader) && c.after.FeatureLevel() >= metadata.LevelRecovery
	if needsComparison && hasRestarted && len(c.delta.Brokers) > 0 {
		c.fail("a restarted replica is not trusted", "it is elected without a comparison of logs", leader)
	}
	keptRunning := slices.DeleteFunc(minus(c.next.ELR, c.next.Restarted), c.restarted)
	_, bestFitness := bestLeader(c.after, c.next, keptRunning)
	if bestFitness < fitnessOf(c.after, c.next, leader) {
		c.fail("the best replica is elected", "another eligible replica is a better leader", leader)
	}
}

// checkUncleanElection checks that an unclean election loses as little as it can. It prefers the replicas that had
// all committed records, and then the last leader, unless a comparison of logs has found a better one.
func (c change) checkUncleanElection() {
	old, leader := c.old, c.next.Leader
	for _, candidates := range []nodes{old.ISR, old.ELR, old.LastKnownELR} {
		if slices.Contains(candidates, leader) {
			return
		}
		for _, node := range candidates {
			// A process that this entry registers was still down for the election.
			isCandidate := isAvailable(c.after, old, node) && slices.Contains(c.next.Replicas, node) && !c.restarted(node)
			mayBeOutranked := old.Leader == metadata.NoNode && !c.isPrefix(old, leader, node)
			if isCandidate && !mayBeOutranked && !c.mayHaveLostRecords(node) {
				c.fail("the best replica is elected", "an unclean election passes over a more complete replica", node)
			}
		}
	}
}
