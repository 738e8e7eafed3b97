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

// trustedELR returns the ELR members that may be elected before they have reported their logs.
func trustedELR(p *metadata.Partition) nodes {
	if len(p.Replicas) == 1 {
		return p.ELR
	}
	return minus(p.ELR, p.Restarted)
}

// missedLeader returns a replica that could lead a leaderless partition without a comparison of logs, or NoNode.
func missedLeader(image metadata.Image, p *metadata.Partition) metadata.NodeID {
	if p.Leader == metadata.NoNode && !mayTrail(p) {
		candidates := p.ISR
		if len(candidates) == 0 {
			candidates = trustedELR(p)
		}
		for _, node := range candidates {
			if isAvailable(image, p, node) {
				return node
			}
		}
	}
	return metadata.NoNode
}

// checkMissedElection checks that the entry leaves no partition without a leader beside a complete replica.
func (c change) checkMissedElection() {
	missed := missedLeader(c.after, c.next)
	if missed != metadata.NoNode && missedLeader(c.before, c.old) == metadata.NoNode {
		c.fail("a replica that should lead is elected", "a complete replica is available", missed)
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
	case c.isUnclean() && !old.Recovering && next.UncleanEpoch != next.LeaderEpoch:
		c.fail("epochs rise exactly when they must", "an unclean election is not recorded", next.Leader)
	case !c.isUnclean() && next.UncleanEpoch != old.UncleanEpoch:
		c.fail("epochs rise exactly when they must", "a clean election is recorded as unclean", next.Leader)
	}
}

// checkElection checks that a restarted replica is elected only by a comparison of logs. A comparison has an
// entry of its own, so an entry that changes a broker (delta.Brokers) is not one.
func (c change) checkElection() {
	old, leader := c.old, c.next.Leader
	if c.isUnclean() || !slices.Contains(old.ELR, leader) || slices.Contains(c.next.ISR, old.Leader) {
		return
	}
	needsComparison := len(c.next.ELR) > 0 && !c.topic.Config(c.defaults).UncleanLeaderAllowed
	hasRestarted := slices.Contains(old.Restarted, leader) || c.restarted(leader)
	if needsComparison && hasRestarted && len(c.delta.Brokers) > 0 {
		c.fail("a restarted replica is not trusted", "it is elected without a comparison of logs", leader)
	}
}
