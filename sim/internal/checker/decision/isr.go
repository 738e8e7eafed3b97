package decision

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file checks the controller's changes to a partition's ISR and eligible leader replicas (ELR). A change is what
// one entry of the metadata log does to one partition: old and next are the partition's states, and before and after
// are the whole metadata images. The entry does not say why it was written, so the checks infer the possible causes,
// for example from delta.Brokers, the brokers that it changes. A replica is complete if it has all committed records.

// checkISR checks the replicas that join or leave the ISR.
func (c change) checkISR() {
	old, next := c.old, c.next
	if c.isUnclean() {
		return
	}
	for _, node := range minus(next.ISR, old.ISR) {
		// Only the leader, which stays in the ISR, can tell that a follower has caught up.
		// After an election under quorum commit, the other members join with the leader.
		isElected := (node == next.Leader || mayTrail(old) && old.Leader == metadata.NoNode) && slices.Contains(old.ELR, node)
		// An unverified election also compares the ineligible logs. The replication checker verifies the winner's.
		isElected = isElected || node == next.Leader && next.UnverifiedEpoch > old.UnverifiedEpoch
		if !isAvailable(c.after, next, node) || !isElected && !slices.Contains(next.ISR, old.Leader) {
			c.fail("only a working replica joins the ISR", "it is unavailable, or no leader has proposed it", node)
		}
	}
	for _, node := range minus(old.ISR, next.ISR) {
		if isFenced(c.after, node) || c.after.Offline(node, next) || c.restarted(node) || c.mayReportLostLog(node) {
			continue
		}
		if mayTrail(old) && node != old.Leader && next.Leader == metadata.NoNode { // its log is compared
			continue
		}
		// The replica works. A leader may serve reads under its lease, and a follower is removed only by
		// the leader or a reassignment, neither of which changes a broker.
		if node == old.Leader || len(c.delta.Brokers) > 0 {
			c.fail("the controller keeps working replicas in the ISR", "it is not fenced, offline or corrupt", node)
		}
	}
}

// checkELR checks that the ELR of a partition below its minimum ISR has exactly the replicas that are known to have
// all committed records.
func (c change) checkELR() {
	old, next := c.old, c.next
	complete := slices.Concat(old.ISR, old.ELR)
	for _, node := range minus(next.ELR, complete) {
		c.fail("the ELR has exactly the complete replicas", "it was in neither the ISR nor the ELR", node)
	}
	// A lower minimum lets the ISR commit alone, and so clears the ELR.
	if len(next.ISR) >= c.after.EffectiveMinISR(next) || c.isUnclean() || c.before.MinISR(old) != c.after.MinISR(next) {
		return
	}
	for _, node := range minus(complete, slices.Concat(next.ISR, next.ELR)) {
		if slices.Contains(next.Replicas, node) && !c.mayHaveLostRecords(node) {
			c.fail("the ELR has exactly the complete replicas", "a complete replica is not eligible", node)
		}
	}
}

// mayHaveLostRecords reports whether the controller may have learned in this entry that a replica is incomplete.
func (c change) mayHaveLostRecords(node metadata.NodeID) bool {
	old, existed := c.before.Broker(node)
	next, exists := c.after.Broker(node)
	switch {
	case !existed || !exists || c.mayReportLostLog(node):
		return true
	case c.before.Offline(node, c.old) && !c.after.Offline(node, c.next): // it may start empty in another directory
		return true
	}
	// A restart loses records only on another disk, or if the topic acknowledges writes from the page cache.
	return c.restarted(node) && (old.Directory != next.Directory || c.topic.Config(c.defaults).PageCache)
}

// mayReportLostLog reports whether the entry may follow a node's report of a corrupt log. That comes with its
// registration, or with a heartbeat that changes no broker.
func (e *entry) mayReportLostLog(node metadata.NodeID) bool {
	return (len(e.delta.Brokers) == 0 || e.restarted(node)) && e.mayBeCorrupt(node)
}

// checkRestarts checks that the controller does not trust a restarted replica, whose files may have changed. In the
// ELR, the replica must be marked (listed in Restarted) until the controller has compared the candidates' logs. It may
// be in the ISR after its restart only as the leader of a new epoch.
func (c change) checkRestarts() {
	old, next := c.old, c.next
	if len(next.Replicas) == 1 { // there is no other log to prefer
		return
	}
	for _, node := range minus(next.ELR, next.Restarted) {
		// A comparison of logs clears the marks of its winners, and elects one of them if it can. It
		// cannot while the ISR has members, or if the winner has gone offline since its report.
		canBeElected := len(next.ISR) == 0 && isAvailable(c.after, next, node)
		mayHaveWon := next.Leader != old.Leader || next.Leader == metadata.NoNode && !canBeElected
		markIsLost := slices.Contains(old.Restarted, node) && !mayHaveWon
		if c.restarted(node) || markIsLost {
			c.fail("a restarted replica is not trusted", "it is eligible without being marked", node)
		}
	}
	for _, node := range next.ISR {
		if c.restarted(node) && (node != next.Leader || next.LeaderEpoch == old.LeaderEpoch) {
			c.fail("a restarted replica is not trusted", "it stays in the ISR or continues its leader epoch", node)
		}
	}
}
