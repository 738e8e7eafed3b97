package decision

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file checks the decisions under quorum commit. The members of a partition are its ISR and ELR. The leader declares
// that up to Quorum.MaxBehind of them may lack a committed record, and only Quorum.Leader is known to lack none.

func members(p *metadata.Partition) nodes { return slices.Concat(p.ISR, p.ELR) }

// mayTrail reports whether members of a partition may lack committed records.
func mayTrail(p *metadata.Partition) bool { return p.Quorum.MaxBehind > 0 }

// IntendedLeader returns the target of a partition's handover, or else its leader.
func IntendedLeader(p *metadata.Partition) metadata.NodeID {
	if mayTrail(p) && p.Leader != metadata.NoNode {
		return p.Quorum.NextLeader
	}
	return p.Leader
}

// mayBeDeclaration reports whether the change may come from the leader, and declare how many of the new ISR are behind.
func (c change) mayBeDeclaration() bool {
	return len(c.delta.Brokers) == 0 && slices.Contains(c.next.ISR, c.old.Leader) && len(c.next.ELR) == 0 &&
		len(c.next.ISR) >= min(c.before.EffectiveMinISR(c.old), c.after.EffectiveMinISR(c.next))
}

// mayBeComparison reports whether the change may elect the best of more logs than can be behind.
func (c change) mayBeComparison() bool {
	absent := func(node metadata.NodeID) bool { return !isActive(c.before, node) }
	compared := slices.DeleteFunc(members(c.old), absent)
	return len(c.delta.Brokers) == 0 && c.old.Leader == metadata.NoNode && c.next.Leader != metadata.NoNode && len(compared) > int(c.old.Quorum.MaxBehind)
}

// checkDeclaration checks the changes of Quorum, and that the members stay until the leader declares that it can do
// without them.
func (c change) checkDeclaration() {
	const check = "only the leader's declaration relaxes an election"
	old, next := c.old, c.next
	if c.isUnclean() {
		return
	}
	if mayTrail(next) && (next.Quorum.MaxBehind > old.Quorum.MaxBehind || next.Quorum.Epoch != old.Quorum.Epoch) {
		spare := len(next.ISR) - (max(len(original(old)), len(target(old)))/2 + 1)
		if !c.quorumCommit || !c.mayBeDeclaration() || next.Quorum.Epoch != old.LeaderEpoch || int(next.Quorum.MaxBehind) > spare {
			c.fail(check, "no leader may have declared this", old.Leader)
		}
	}
	// The last leader is complete, and needs no other member if the minimum is 1.
	lastLeaderSuffices := old.Leader == metadata.NoNode && slices.Equal(next.ISR, nodes{old.Quorum.Leader}) && c.after.EffectiveMinISR(next) == 1
	if !mayTrail(old) || c.mayBeDeclaration() || !mayTrail(next) && (c.mayBeComparison() || lastLeaderSuffices) {
		return
	}
	for _, node := range minus(members(old), members(next)) {
		if !c.mayHaveLostRecords(node) {
			c.fail(check, "a replica that may have the only copy of a record is no longer a member", node)
		}
	}
	needed := int(old.Quorum.MaxBehind)
	if slices.Contains(members(next), old.Quorum.Leader) { // it is not one of those behind
		needed = min(needed, len(members(next))-1)
	}
	if int(next.Quorum.MaxBehind) < needed {
		c.fail(check, "fewer members are taken to be behind", old.Leader)
	}
}

// checkQuorumElection is checkElection for a clean change of a partition whose members may trail before or after it.
func (c change) checkQuorumElection() {
	old, next := c.old, c.next
	const check = "a replica that may trail is not elected"
	switch {
	case next.Leader == metadata.NoNode:
	case !slices.Contains(next.ISR, old.Leader) || c.restarted(old.Leader):
		isTrusted := !slices.Contains(old.Restarted, next.Leader) && !c.restarted(next.Leader) || len(members(next)) == 1
		if !c.mayBeComparison() && (next.Leader != old.Quorum.Leader || !isTrusted) {
			c.fail(check, "it is not the last leader, and too few logs were compared", next.Leader)
		}
	case next.Leader != old.Leader && (mayTrail(next) || !c.mayBeDeclaration()):
		c.fail(check, "the leader has not declared that the ISR has caught up", next.Leader)
	}
}
