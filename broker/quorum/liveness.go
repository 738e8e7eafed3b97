package quorum

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/pawlbroker/pawl/broker/clock"
)

// liveness tracks which members of the Raft quorum, voters and learners, are active and caught up. The leader
// consults it before it promotes or removes a member, and to choose a successor (change.go).
type liveness struct {
	self *localNode

	activity []activity // at most one per member
	// listeningSince is when this node started, became the leader or lost its leader. Silence
	// before that time does not count.
	listeningSince clock.Instant
	stalledAt      clock.Instant // the latest tick that countWait has counted
}

// activity is what this node has observed of a member.
type activity struct {
	id         uint64
	heardAt    clock.Instant
	caughtUpAt clock.Instant // when it last had every committed entry; known only to the leader
	down       bool          // its process was reported dead, and it has not been heard from since
	// aliveUntil is an election timeout after its last message arrived, or 0 if it was reported dead since. heardAt and
	// down change when a message is handled, which may be long after it has arrived if a Save is outstanding.
	aliveUntil clock.Instant

	nonce uint64 // of its latest process to send a query
	// presentFor and absentFor are the stalled time (stall.go) for which it has been in contact, and silent.
	presentFor, absentFor time.Duration
}

// never is the time of an event that has not happened. Unlike clock.Never, it is before every other time.
const never clock.Instant = -1

// everHeard reports whether a message of the member has arrived. a may be nil.
func (a *activity) everHeard() bool { return a != nil && a.heardAt != never }

// recordArrival records that a message of a member has arrived.
func (l *liveness) recordArrival(id uint64) {
	if a := l.activityOf(id); a != nil {
		a.aliveUntil = l.self.now.Add(l.self.cfg.electionTimeout())
	}
}

// recordHeard records that a message of a member is being handled.
func (l *liveness) recordHeard(id uint64) {
	if a := l.activityOf(id); a != nil {
		a.heardAt, a.down, a.absentFor = l.self.now, false, 0
	}
}

// recordDown records that a node's process was reported dead.
func (l *liveness) recordDown(node NodeID) {
	for i := range l.activity {
		if a := &l.activity[i]; nodeOf(a.id) == node && a.id != l.self.id {
			a.down, a.aliveUntil = true, 0
		}
	}
}

// recordProgress records which members have every committed entry.
func (l *liveness) recordProgress() {
	commit := l.self.raft.BasicStatus().GetCommit()
	l.self.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if a := l.activityOf(id); a != nil && p.Match >= commit {
			a.caughtUpAt = l.self.now
		}
	})
}

// activityOf returns a member's activity, which it creates on first use, or nil if id is not a member.
func (l *liveness) activityOf(id uint64) *activity {
	for i := range l.activity {
		if l.activity[i].id == id {
			return &l.activity[i]
		}
	}
	if !l.self.members.contains(id) {
		return nil
	}
	l.activity = append(l.activity, activity{id: id, heardAt: never, caughtUpAt: never})
	return &l.activity[len(l.activity)-1]
}

// prune drops the activity of former members.
func (l *liveness) prune() {
	l.activity = slices.DeleteFunc(l.activity, func(a activity) bool { return !l.self.members.contains(a.id) })
}

// isActive reports whether a member was heard from within an election timeout. A new leader
// assumes so for its first election timeout.
func (l *liveness) isActive(id uint64) bool {
	return l.recentlyHeard(id) || l.self.now.Sub(l.listeningSince) < l.self.cfg.electionTimeout()
}

func (l *liveness) recentlyHeard(id uint64) bool {
	a := l.activityOf(id)
	if id == l.self.id {
		return true
	}
	return a.everHeard() && l.self.now.Sub(a.heardAt) < l.self.cfg.electionTimeout()
}

// inContact reports whether a member was heard from lately. A running member that has no leader campaigns, queries or
// asks to join within two election timeouts.
func (l *liveness) inContact(id uint64) bool {
	a := l.activityOf(id)
	return id == l.self.id || a.everHeard() && l.self.now.Sub(a.heardAt) < 3*l.self.cfg.electionTimeout()
}

// isCaughtUp reports whether a learner could vote without delaying commits: raft is streaming entries to it, it
// lags by at most maxPromotionLag, and it has been heard from and is active.
func (l *liveness) isCaughtUp(id uint64) bool {
	p, ok := l.self.progress(id)
	heard := l.activityOf(id).everHeard()
	streaming := ok && p.State == tracker.StateReplicate
	return streaming && p.Match+maxPromotionLag >= l.self.lastIndex() && heard && l.isActive(id)
}

// hasMajority reports whether a majority of a proposed set of voters was heard from within an election timeout,
// and is not known to be down. Unlike isActive, it does not assume that members are active just after an election:
// if the new voters had no running majority, the quorum could not commit the change that undoes the mistake.
func (l *liveness) hasMajority(voters []uint64) bool {
	active := 0
	for _, v := range voters {
		if a := l.activityOf(v); v == l.self.id || l.recentlyHeard(v) && !a.down && l.self.now < a.aliveUntil {
			active++
		}
	}
	return active > len(voters)/2
}

// hasMajorityWith reports whether the voters would have an active majority with id.
func (l *liveness) hasMajorityWith(id uint64) bool {
	return l.hasMajority(append(l.self.members.voterIDs(), id))
}

// hasMajorityWithout reports whether the voters would have an active majority without id.
func (l *liveness) hasMajorityWithout(id uint64) bool {
	return l.hasMajority(slices.DeleteFunc(l.self.members.voterIDs(), func(v uint64) bool { return v == id }))
}
