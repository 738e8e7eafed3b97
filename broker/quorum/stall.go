package quorum

import (
	"slices"
	"time"
)

// The quorum is stalled while it has no leader although this node is in contact with a majority of the voters, as during a
// recovery wait. An absent voter could have returned in that time, so partitions need not wait for it again.

// countWait adds a tick of a stall to each member's time.
func (l *liveness) countWait() {
	if l.self.leader.Node != NoNode {
		return
	}
	voters := l.self.members.voterIDs()
	if absent := slices.DeleteFunc(slices.Clone(voters), l.inContact); 2*len(absent) >= len(voters) {
		return
	}
	for i := range l.activity {
		a := &l.activity[i]
		if !l.recentlyStalled() {
			a.presentFor, a.absentFor = 0, 0
		}
		a.presentFor += l.self.cfg.Tick
		a.absentFor += l.self.cfg.Tick
		if !l.inContact(a.id) {
			a.presentFor = 0
		}
	}
	l.stalledAt = l.self.now
}

func (l *liveness) recentlyStalled() bool {
	return l.self.now.Sub(l.stalledAt) < l.self.cfg.RecoveryWait
}

// recordProcess restarts a member's time if another of its processes sends a query.
func (l *liveness) recordProcess(id, nonce uint64) {
	if a := l.activityOf(id); a != nil && a.nonce != nonce {
		a.nonce, a.presentFor = nonce, 0
	}
}

// WaitedBeside returns for how much of a recent stall a node's current process was in contact, while a voter was absent
// that still is. It is 0 for a grace period after the stall, in which the brokers reach the new controller.
func (q *Quorum) WaitedBeside(node, voter NodeID, grace time.Duration) time.Duration {
	present, isMember := q.self.members.newestIncarnation(node)
	absent, _ := q.self.members.newestIncarnation(voter)
	counts := q.liveness.recentlyStalled() && q.self.now.Sub(q.liveness.stalledAt) >= grace
	if !counts || !isMember || !absent.voter || absent.id == q.self.id {
		return 0
	}
	// The first tick may have come at once.
	return max(0, min(q.liveness.activityOf(present.id).presentFor, q.liveness.activityOf(absent.id).absentFor)-q.self.cfg.Tick)
}

// InContact reports whether a member was heard from within the last three election timeouts.
func (q *Quorum) InContact(node NodeID) bool {
	m, isMember := q.self.members.newestIncarnation(node)
	return isMember && q.liveness.inContact(m.id)
}
