package quorum

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"

	"github.com/pawlbroker/pawl/storage/assert"
)

// The leader proposes one membership change at a time, and the next once that is applied. In
// order of priority it marks its term, removes superseded incarnations, demotes voters,
// promotes learners that have caught up, and adds joining nodes as learners.

var (
	// ErrChanging means that another membership change is in progress. It is retriable.
	ErrChanging = errors.New("another quorum membership change is in progress")
	// ErrNoMember means that the node is neither a voter nor an observer.
	ErrNoMember = errors.New("the node is not a member of the quorum")
	// ErrVotes means that the node is a voter.
	ErrVotes = errors.New("the node is already a voter")
	// ErrNoVoter means that the node is not a voter.
	ErrNoVoter = errors.New("the node is not a voter")
	// ErrThere means that the node was heard from within an election timeout.
	ErrThere = errors.New("the node is still active")
	// ErrTooFew means that the change would leave no voter, or no active majority.
	ErrTooFew = errors.New("too few voters would be left")
)

// caughtUpEntries is how far a learner may lag and still be promoted. A healthy follower lags
// by that much under load.
const caughtUpEntries = 64

// AddVoter assigns the voter role to an observer, even one that is not a configured controller
// or was removed before. Unless it returns an error, the ticket completes like a proposal's,
// when the assignment commits. The current leader or a later one promotes the node once it has
// caught up. KIP-853: AddRaftVoter.
func (q *Quorum) AddVoter(node NodeID, out *Out) (Ticket, error) {
	m, ok := q.members.newest(node)
	switch {
	case !q.Leading():
		return 0, ErrNotLeader
	case !ok:
		return 0, fmt.Errorf("%w: node %d", ErrNoMember, node)
	case m.voter:
		return 0, fmt.Errorf("%w: node %d", ErrVotes, node)
	}
	return q.proposeChange(change{kind: keepMembers, id: m.id, role: assignVoter}, out)
}

// RemoveVoter makes a voter an observer, and keeps it one even if it is a configured
// controller. It also cancels a pending promotion. A leader that is removed first transfers
// leadership. The ticket completes like AddVoter's. KIP-853: RemoveRaftVoter.
func (q *Quorum) RemoveVoter(node NodeID, out *Out) (Ticket, error) {
	if !q.Leading() {
		return 0, ErrNotLeader
	}
	var voters []member
	for _, m := range q.members.members {
		if m.voter && nodeOf(m.id) == node {
			voters = append(voters, m)
		}
	}
	newest, ok := q.members.newest(node)
	switch {
	case len(voters) == 0 && ok && q.shouldVote(newest):
		return q.proposeChange(change{kind: keepMembers, id: newest.id, role: assignObserver}, out)
	case len(voters) == 0:
		return 0, fmt.Errorf("%w: node %d", ErrNoVoter, node)
	case len(voters) > 1:
		return 0, fmt.Errorf("%w: node %d has a new data directory", ErrChanging, node)
	case !q.hasMajorityWithout(voters[0].id):
		return 0, fmt.Errorf("%w: node %d", ErrTooFew, node)
	case voters[0].id == q.id: // the next leader demotes this node
		return q.proposeChange(change{kind: keepMembers, id: q.id, role: assignObserver}, out)
	case newest.id != voters[0].id:
		return q.proposeChange(change{kind: removeMember, id: voters[0].id, role: assignObserver}, out)
	}
	return q.proposeChange(change{kind: addLearner, id: voters[0].id, role: assignObserver}, out)
}

// Forget removes an observer that has been silent for an election timeout. If the node is
// alive, it joins again.
func (q *Quorum) Forget(node NodeID, out *Out) (Ticket, error) {
	m, ok := q.members.newest(node)
	switch {
	case !q.Leading():
		return 0, ErrNotLeader
	case !ok:
		return 0, fmt.Errorf("%w: node %d", ErrNoMember, node)
	case m.voter:
		return 0, fmt.Errorf("%w: node %d", ErrVotes, node)
	case q.isActive(m.id):
		return 0, fmt.Errorf("%w: node %d", ErrThere, node)
	}
	return q.proposeChange(change{kind: removeMember, id: m.id}, out)
}

// proposeChange proposes a change that the caller has requested.
func (q *Quorum) proposeChange(c change, out *Out) (Ticket, error) {
	if q.changing {
		return 0, ErrChanging
	}
	if _, err := q.members.apply(c); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrTooFew, err)
	}
	q.lastTicket++
	ticket := q.lastTicket
	if !q.submitChange(c, ticket) {
		return 0, fmt.Errorf("%w: leadership transfer in progress", ErrChanging)
	}
	q.run(out)
	return ticket, nil
}

// submitChange passes a change to raft, and reports whether raft accepted it.
func (q *Quorum) submitChange(c change, ticket Ticket) bool {
	assert.That(!q.changing, "quorum: two changes at once")
	term := q.raft.BasicStatus().GetTerm()
	err := q.raft.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: &q.id, Entries: []*raftpb.Entry{
		{Type: raftpb.EntryConfChangeV2.Enum(), Data: c.encode()},
	}})
	if err != nil {
		return false // a leadership transfer is in progress
	}
	q.changing = true
	q.pending = append(q.pending, proposal{term: Term(term), ticket: ticket, isChange: true})
	return true
}

// applyChange applies a committed change. Every node skips an invalid one alike.
func (q *Quorum) applyChange(e *raftpb.Entry) {
	q.changing = false
	c, cc, err := decodeChange(e.GetData())
	check(err) // validated when it was received or read
	next, err := q.members.apply(c)
	if err != nil {
		return
	}
	cs := q.raft.ApplyConfChange(cc)
	assert.That(next.matches(cs), "quorum: raft has other members")
	q.members = next
	q.history = append(q.history, membershipAt{Index(e.GetIndex()), next})
	q.pruneActivity()
}

// reconcile proposes the next change that is due, and reports whether it did.
func (q *Quorum) reconcile(out *Out) bool {
	q.completeReadsAsSoleVoter(out)
	if !q.Leading() || q.changing {
		return false
	}
	for _, c := range [...]func(*Out) (change, bool){q.markTerm, q.removeSuperseded, q.demote, q.promote, q.addJoiner} {
		if c, ok := c(out); ok {
			return q.submitChange(c, 0)
		}
	}
	return false
}

// removeSuperseded removes an old incarnation of a node whose new one is active. If the old
// one is a voter, the new one must have caught up. The removal precedes the promotion, because
// an additional voter that has lost its disk would only enlarge the majority.
//
// A join request may have been delayed for long. So if the old incarnation is active and the
// new one is not, the new one is removed. If it is alive, it joins again.
func (q *Quorum) removeSuperseded(*Out) (change, bool) {
	if !q.superseded { // this runs after every message
		return change{}, false
	}
	for _, m := range q.members.members {
		newest, _ := q.members.newest(nodeOf(m.id))
		if newest.id == m.id {
			continue
		}
		oldActive, newActive := q.isActive(m.id), q.isActive(newest.id)
		c := change{kind: removeMember, id: m.id}
		vote, assigned := q.members.assignedRole(nodeOf(m.id))
		switch h := q.activityOf(newest.id); {
		case oldActive && !newActive && !newest.voter:
			assert.Reached("quorum: stale joiner removed")
			return change{kind: removeMember, id: newest.id}, true
		case m.id == q.id || !newActive || h == nil || h.heardAt == never:
			continue
		case m.voter && !newest.voter && (!assigned || vote):
			if oldActive || !q.caughtUp(newest.id) || !q.hasMajorityWithout(m.id) {
				continue
			}
			c.role = assignVoter
		}
		assert.Reached("quorum: old incarnation removed")
		return c, true
	}
	return change{}, false
}

// demote makes a learner of a voter that was assigned the observer role. A leader transfers
// leadership instead of demoting itself: voters that had not learned of the demotion would
// still count it, and could not win against entries that only it has.
func (q *Quorum) demote(*Out) (change, bool) {
	for _, m := range q.members.members {
		vote, assigned := q.members.assignedRole(nodeOf(m.id))
		switch {
		case !m.voter || !assigned || vote || !q.hasMajorityWithout(m.id):
		case m.id == q.id:
			q.transferLeadership()
		default:
			return change{kind: addLearner, id: m.id}, true
		}
	}
	return change{}, false
}

// promote makes a voter of a learner that should vote and has caught up.
func (q *Quorum) promote(*Out) (change, bool) {
	for _, m := range q.members.members {
		if !m.voter && q.shouldVote(m) && q.caughtUp(m.id) && q.hasMajorityWith(m.id) {
			return change{kind: addVoter, id: m.id}, true
		}
	}
	return change{}, false
}

// shouldVote reports whether a learner is to be promoted. It must be a configured controller
// or have been assigned the voter role, by AddVoter or because its previous incarnation voted.
func (q *Quorum) shouldVote(m member) bool {
	node := nodeOf(m.id)
	if vote, assigned := q.members.assignedRole(node); !vote && (assigned || !slices.Contains(q.configured, node)) {
		return false
	}
	if newest, _ := q.members.newest(node); newest.id != m.id {
		return false
	}
	for _, old := range q.members.members {
		if old.voter && nodeOf(old.id) == node {
			return false // the old incarnation is removed first
		}
	}
	return true
}

// Awaited reports whether a member is an observer that will be promoted to voter.
func (q *Quorum) Awaited(m Member) bool {
	return !m.Voter && q.shouldVote(member{id: raftID(m.Node, m.Incarnation)})
}

// addJoiner adds the next acceptable joining node as a learner.
func (q *Quorum) addJoiner(out *Out) (change, bool) {
	for len(q.joinRequests) > 0 {
		id := q.joinRequests[0]
		q.joinRequests = q.joinRequests[1:]
		old, ok := q.members.newest(nodeOf(id))
		switch {
		case ok && old.id == id:
		case ok && q.isActive(old.id):
			q.rejectDuplicate(id, old.id, out)
		case len(q.members.members) >= maxMembers:
			q.warn(nodeOf(id), warnFull, out)
			q.rejectJoin(id, rejectedFull, out)
		default:
			return change{kind: addLearner, id: id}, true
		}
	}
	return change{}, false
}

// rejectDuplicate handles a joiner whose node id belongs to an active member. Usually that
// member is the joiner's own previous incarnation, so no warning is needed. Only if the member
// is heard from after the joiner's first request are there two nodes with one id.
func (q *Quorum) rejectDuplicate(id, other uint64, out *Out) {
	at := slices.IndexFunc(q.duplicates, func(t activity) bool { return t.id == id })
	if at < 0 {
		if len(q.duplicates) < maxConfigured {
			q.duplicates = append(q.duplicates, activity{id: id, heardAt: q.now})
		}
		return
	}
	if h := q.activityOf(other); other == q.id || h != nil && h.heardAt > q.duplicates[at].heardAt {
		assert.Reached("quorum: duplicate node id")
		q.warn(nodeOf(id), warnDuplicate, out)
		q.rejectJoin(id, rejectedDuplicate, out)
	}
}

// isActive reports whether a member was heard from within an election timeout. A new leader
// assumes so for its first election timeout.
func (q *Quorum) isActive(id uint64) bool {
	return q.recentlyHeard(id) || q.now.Sub(q.listeningSince) < q.cfg.electionTimeout()
}

func (q *Quorum) recentlyHeard(id uint64) bool {
	h := q.activityOf(id)
	return id == q.id || h != nil && h.heardAt != never && q.now.Sub(h.heardAt) < q.cfg.electionTimeout()
}

// hasMajorityWithout reports whether the voters would have an active majority without id.
func (q *Quorum) hasMajorityWithout(id uint64) bool {
	return q.hasMajority(slices.DeleteFunc(q.members.ids(true), func(v uint64) bool { return v == id }))
}

// hasMajorityWith reports whether the voters would have an active majority with id.
func (q *Quorum) hasMajorityWith(id uint64) bool {
	return q.hasMajority(append(q.members.ids(true), id))
}

// hasMajority counts only voters that were really heard from, unlike isActive, because a
// quorum cannot undo a change that costs it its majority.
func (q *Quorum) hasMajority(voters []uint64) bool {
	active := 0
	for _, v := range voters {
		if q.recentlyHeard(v) {
			active++
		}
	}
	return active > len(voters)/2
}

// progress returns raft's replication progress for a member. It is meaningful only on the
// leader.
func (q *Quorum) progress(id uint64) (p tracker.Progress, ok bool) {
	q.raft.WithProgress(func(of uint64, _ raft.ProgressType, pr tracker.Progress) {
		if of == id {
			p, ok = pr, true
		}
	})
	return p, ok
}

// caughtUp reports whether a learner could vote without delaying commits.
func (q *Quorum) caughtUp(id uint64) bool {
	p, ok := q.progress(id)
	h := q.activityOf(id)
	return ok && p.State == tracker.StateReplicate && p.Match+caughtUpEntries >= q.lastIndex() &&
		h != nil && h.heardAt != never && q.isActive(id)
}

// recordProgress records which members have every committed entry.
func (q *Quorum) recordProgress() {
	commit := q.raft.BasicStatus().GetCommit()
	q.raft.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if h := q.activityOf(id); h != nil && p.Match >= commit {
			h.caughtUpAt = q.now
		}
	})
}

// sameMembers reports whether a and b have the same members.
func sameMembers(a, b membership) bool {
	return a.quorum == b.quorum && slices.Equal(a.members, b.members)
}
