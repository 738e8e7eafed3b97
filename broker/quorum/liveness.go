package quorum

import (
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"

	"github.com/pawlbroker/pawl/broker/clock"
)

// liveness tracks which members are active and caught up.
type liveness struct {
	self *localNode

	activity []activity // at most one per member
	// listeningSince is when this node started, became the leader or lost its leader. Silence
	// before that time does not count.
	listeningSince clock.Instant
}

// activity is what this node has observed of a member.
type activity struct {
	id         uint64
	heardAt    clock.Instant
	caughtUpAt clock.Instant // when it last had every committed entry; known only to the leader
}

// never is the time of an event that has not happened.
const never clock.Instant = -1

// recordHeard records that a message of a member has arrived.
func (l *liveness) recordHeard(id uint64) {
	if h := l.activityOf(id); h != nil {
		h.heardAt = l.self.now
	}
}

// recordProgress records which members have every committed entry.
func (l *liveness) recordProgress() {
	commit := l.self.raft.BasicStatus().GetCommit()
	l.self.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if h := l.activityOf(id); h != nil && p.Match >= commit {
			h.caughtUpAt = l.self.now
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
	if _, at := l.self.members.find(id); at < 0 {
		return nil
	}
	l.activity = append(l.activity, activity{id, never, never})
	return &l.activity[len(l.activity)-1]
}

// prune drops the activity of former members.
func (l *liveness) prune() {
	l.activity = slices.DeleteFunc(l.activity, func(h activity) bool {
		_, at := l.self.members.find(h.id)
		return at < 0
	})
}

// isActive reports whether a member was heard from within an election timeout. A new leader
// assumes so for its first election timeout.
func (l *liveness) isActive(id uint64) bool {
	return l.recentlyHeard(id) || l.self.now.Sub(l.listeningSince) < l.self.cfg.electionTimeout()
}

func (l *liveness) recentlyHeard(id uint64) bool {
	h := l.activityOf(id)
	return id == l.self.id || h != nil && h.heardAt != never && l.self.now.Sub(h.heardAt) < l.self.cfg.electionTimeout()
}

// caughtUp reports whether a learner could vote without delaying commits: raft is streaming entries to it, it
// lags by at most caughtUpEntries, and it has been heard from and is active.
func (l *liveness) caughtUp(id uint64) bool {
	p, ok := l.self.progress(id)
	h := l.activityOf(id)
	return ok && p.State == tracker.StateReplicate && p.Match+caughtUpEntries >= l.self.lastIndex() &&
		h != nil && h.heardAt != never && l.isActive(id)
}

// hasMajority reports whether a majority of voters was heard from within an election timeout. Unlike
// isActive, it assumes nothing after an election, because a quorum cannot undo a change that costs it its
// majority.
func (l *liveness) hasMajority(voters []uint64) bool {
	active := 0
	for _, v := range voters {
		if l.recentlyHeard(v) {
			active++
		}
	}
	return active > len(voters)/2
}

// hasMajorityWith reports whether the voters would have an active majority with id.
func (l *liveness) hasMajorityWith(id uint64) bool {
	return l.hasMajority(append(l.self.members.ids(true), id))
}

// hasMajorityWithout reports whether the voters would have an active majority without id.
func (l *liveness) hasMajorityWithout(id uint64) bool {
	return l.hasMajority(slices.DeleteFunc(l.self.members.ids(true), func(v uint64) bool { return v == id }))
}
