package quorum

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/internal/assert"
)

// This file changes the quorum's membership. The leader proposes one change at a time, and the next once that
// is applied.
//
// A member is a voter or an observer (in raft's terms, a learner). Separately, the log may assign a node a
// role, voter or observer, which says what the member is to become. AddVoter and RemoveVoter assign roles.
// A node without an assigned role is to vote if it is a configured controller.
//
// A member's raft id consists of its node id and its incarnation, a random number that identifies its data directory.
// A node that returns with a new data directory joins as another member, so for a while it is listed twice.
// Its old incarnation is then superseded. A member is active if it was heard from within an election timeout.
//
// Whenever no change is in progress, the leader makes the first of these that is due (reconcile):
//
//   - Write its term marker, an entry by which forks are detected (terms.go). It changes no member.
//   - Remove a superseded incarnation.
//   - Demote a voter that has the observer role.
//   - Promote an observer that is to vote and has caught up.
//   - Add a node that has asked to join, as an observer.

var (
	// ErrChangeInProgress means that another membership change is in progress. It is retriable.
	ErrChangeInProgress = errors.New("another quorum membership change is in progress")
	// ErrNotMember means that the node is neither a voter nor an observer.
	ErrNotMember = errors.New("the node is not a member of the quorum")
	// ErrAlreadyVoter means that the node is a voter.
	ErrAlreadyVoter = errors.New("the node is already a voter")
	// ErrNotVoter means that the node is not a voter.
	ErrNotVoter = errors.New("the node is not a voter")
	// ErrStillActive means that the node was heard from within an election timeout.
	ErrStillActive = errors.New("the node is still active")
	// ErrTooFewVoters means that the change would leave no voter, or no active majority.
	ErrTooFewVoters = errors.New("too few voters would be left")
)

// maxPromotionLag is how far a learner may lag and still be promoted. A healthy follower lags
// by that much under load.
const maxPromotionLag = 64

// AddVoter assigns the voter role to an observer, even one that is not a configured controller or was removed before.
// The returned ticket identifies the proposal, and appears in Output.Committed when the assignment commits, or else in
// Output.Lost or Output.Unknown. The current leader or a later one promotes the node once it has caught up. KIP-853:
// AddRaftVoter.
func (q *Quorum) AddVoter(node NodeID, out *Output) (Ticket, error) {
	m, ok := q.self.members.newestIncarnation(node)
	switch {
	case !q.Leading():
		return 0, ErrNotLeader
	case !ok:
		return 0, fmt.Errorf("%w: node %d", ErrNotMember, node)
	case m.voter:
		return 0, fmt.Errorf("%w: node %d", ErrAlreadyVoter, node)
	}
	// A keepMembers change only records the role; reconcile acts on it later.
	return q.proposeChange(change{kind: keepMembers, id: m.id, role: assignVoter}, out)
}

// RemoveVoter makes a voter an observer, and keeps it one even if it is a configured
// controller. It also cancels a pending promotion. A leader that is removed first transfers
// leadership. The ticket completes like AddVoter's. KIP-853: RemoveRaftVoter.
func (q *Quorum) RemoveVoter(node NodeID, out *Output) (Ticket, error) {
	if !q.Leading() {
		return 0, ErrNotLeader
	}
	// The node may be a member more than once, with an old incarnation and a new one.
	var voters []member
	for _, m := range q.self.members.members {
		if m.voter && nodeOf(m.id) == node {
			voters = append(voters, m)
		}
	}
	newest, ok := q.self.members.newestIncarnation(node)
	switch {
	// The node is not a voter yet, but would be promoted. Assigning the role cancels that.
	case len(voters) == 0 && ok && q.reconfig.shouldVote(newest):
		return q.proposeChange(change{kind: keepMembers, id: newest.id, role: assignObserver}, out)
	case len(voters) == 0:
		return 0, fmt.Errorf("%w: node %d", ErrNotVoter, node)
	case len(voters) > 1:
		return 0, fmt.Errorf("%w: node %d has a new data directory", ErrChangeInProgress, node)
	case !q.liveness.hasMajorityWithout(voters[0].id):
		return 0, fmt.Errorf("%w: node %d", ErrTooFewVoters, node)
	case voters[0].id == q.self.id: // the next leader demotes this node
		return q.proposeChange(change{kind: keepMembers, id: q.self.id, role: assignObserver}, out)
	// The voter is an old incarnation, and the node's new one is already an observer.
	case newest.id != voters[0].id:
		return q.proposeChange(change{kind: removeMember, id: voters[0].id, role: assignObserver}, out)
	}
	// Applied to a voter, addLearner demotes it.
	return q.proposeChange(change{kind: addLearner, id: voters[0].id, role: assignObserver}, out)
}

// RemoveObserver removes an observer that has been silent for an election timeout. If the node is
// alive, it joins again.
func (q *Quorum) RemoveObserver(node NodeID, out *Output) (Ticket, error) {
	m, ok := q.self.members.newestIncarnation(node)
	switch {
	case !q.Leading():
		return 0, ErrNotLeader
	case !ok:
		return 0, fmt.Errorf("%w: node %d", ErrNotMember, node)
	case m.voter:
		return 0, fmt.Errorf("%w: node %d", ErrAlreadyVoter, node)
	case q.liveness.isActive(m.id):
		return 0, fmt.Errorf("%w: node %d", ErrStillActive, node)
	}
	return q.proposeChange(change{kind: removeMember, id: m.id}, out)
}

// proposeChange proposes a change that the caller has requested.
func (q *Quorum) proposeChange(c change, out *Output) (Ticket, error) {
	if q.reconfig.changeInProgress {
		return 0, ErrChangeInProgress
	}
	// This is a dry run: apply returns a new membership and leaves the current one alone.
	if _, err := q.self.members.apply(c); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrTooFewVoters, err)
	}
	ticket := q.proposals.nextTicket()
	if !q.reconfig.submit(c, ticket) {
		return 0, fmt.Errorf("%w: leadership transfer in progress", ErrChangeInProgress)
	}
	q.run(out)
	return ticket, nil
}

// reconfigurer proposes the leader's membership changes, and applies committed ones on every node.
type reconfigurer struct {
	self      *localNode
	proposals *proposals
	liveness  *liveness

	hasSuperseded bool // caches membership.hasSuperseded

	// These are reset when the leader changes.
	changeInProgress bool       // a change is proposed and not applied yet
	joinRequests     []uint64   // oldest first, at most maxConfigured
	duplicates       []activity // when each joiner with an active member's node id first asked
}

func (r *reconfigurer) leaderChanged() {
	r.changeInProgress = false
	r.joinRequests = nil
	r.duplicates = nil
}

func (r *reconfigurer) membersChanged() { r.hasSuperseded = r.self.members.hasSuperseded() }

// submit passes a change to raft, and reports whether raft accepted it. ticket is 0 for a change that no
// caller waits for.
func (r *reconfigurer) submit(c change, ticket Ticket) bool {
	assert.That(!r.changeInProgress, "quorum: two changes at once")
	term := r.self.raft.BasicStatus().GetTerm()
	err := r.self.raft.Step(&raftpb.Message{Type: raftpb.MsgProp.Enum(), From: &r.self.id, Entries: []*raftpb.Entry{
		{Type: raftpb.EntryConfChangeV2.Enum(), Data: c.encode()},
	}})
	if err != nil {
		return false // a leadership transfer is in progress
	}
	r.changeInProgress = true
	r.proposals.add(proposal{term: Term(term), ticket: ticket, isChange: true})
	return true
}

// apply applies a committed change. Every node skips an invalid one alike.
func (r *reconfigurer) apply(e *raftpb.Entry) {
	r.changeInProgress = false
	c, cc, err := decodeChange(e.GetData())
	assertNoError(err) // validated when it was received or read
	next, err := r.self.members.apply(c)
	if err != nil {
		return
	}
	cs := r.self.raft.ApplyConfChange(cc)
	assert.That(next.matches(cs), "quorum: raft has other members")
	r.self.members = next
	r.self.membershipHistory = append(r.self.membershipHistory, membershipAt{Index(e.GetIndex()), next})
	r.liveness.prune()
}

// reconcile proposes the next change that is due, and reports whether it did.
func (r *reconfigurer) reconcile(out *Output) bool {
	if !r.self.isLeader() || r.changeInProgress {
		return false
	}
	steps := [...]func(*Output) (change, bool){r.termMarker, r.removeSuperseded, r.demote, r.promote, r.addJoiner}
	for _, step := range steps {
		if c, due := step(out); due {
			return r.submit(c, 0)
		}
	}
	return false
}

// removeSuperseded removes the old incarnation of a node once its new one is active. If the old one is a
// voter, the new one must also have caught up, and is promoted afterwards. In the other order, the dead
// incarnation would count as an additional voter and enlarge the majority.
//
// The incarnation that joined last need not be the live one, because a join request can be delayed for long.
// So if the old one is active and the new one is not, the new one is removed. If it is alive after all, it
// joins again.
func (r *reconfigurer) removeSuperseded(*Output) (change, bool) {
	if !r.hasSuperseded { // skip the search, since reconcile runs after every message
		return change{}, false
	}
	for _, m := range r.self.members.members {
		newest, _ := r.self.members.newestIncarnation(nodeOf(m.id))
		if newest.id == m.id {
			continue
		}
		oldActive := r.liveness.isActive(m.id)
		newActive := r.liveness.isActive(newest.id)
		// isActive assumes that every member is active after an election, so it is not enough.
		newHeardFrom := r.liveness.activityOf(newest.id).everHeard()
		vote, assigned := r.self.members.assignedRole(nodeOf(m.id))
		hasObserverRole := assigned && !vote
		c := change{kind: removeMember, id: m.id}
		switch {
		// m is an old incarnation. If it is the one that is alive, the join request was stale.
		case oldActive && !newActive && !newest.voter:
			assert.Reached("quorum: stale joiner removed")
			return change{kind: removeMember, id: newest.id}, true
		// The leader does not remove itself, and the new incarnation must be known to be alive.
		case m.id == r.self.id || !newActive || !newHeardFrom:
			continue
		// The new incarnation inherits the vote, unless the node was assigned the observer role. That waits
		// until the old one is silent, the new one has caught up, and the remaining voters have an active
		// majority.
		case m.voter && !newest.voter && !hasObserverRole:
			if oldActive || !r.liveness.isCaughtUp(newest.id) || !r.liveness.hasMajorityWithout(m.id) {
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
func (r *reconfigurer) demote(*Output) (change, bool) {
	for _, m := range r.self.members.members {
		vote, assigned := r.self.members.assignedRole(nodeOf(m.id))
		hasObserverRole := assigned && !vote
		switch {
		case !m.voter || !hasObserverRole:
			continue
		case !r.liveness.hasMajorityWithout(m.id):
			continue
		case m.id == r.self.id:
			r.transferLeadership()
		default:
			return change{kind: addLearner, id: m.id}, true
		}
	}
	return change{}, false
}

// promote makes a voter of a learner that should vote and has caught up.
func (r *reconfigurer) promote(*Output) (change, bool) {
	for _, m := range r.self.members.members {
		if !m.voter && r.shouldVote(m) && r.liveness.isCaughtUp(m.id) && r.liveness.hasMajorityWith(m.id) {
			return change{kind: addVoter, id: m.id}, true
		}
	}
	return change{}, false
}

// shouldVote reports whether a learner is to be promoted. It must be a configured controller
// or have been assigned the voter role, by AddVoter or because its previous incarnation voted.
func (r *reconfigurer) shouldVote(m member) bool {
	node := nodeOf(m.id)
	// An assigned role decides. Without one, the configuration does.
	vote, assigned := r.self.members.assignedRole(node)
	if !assigned {
		vote = slices.Contains(r.self.configuredVoters, node)
	}
	if !vote {
		return false
	}
	if newest, _ := r.self.members.newestIncarnation(node); newest.id != m.id {
		return false
	}
	for _, old := range r.self.members.members {
		if old.voter && nodeOf(old.id) == node {
			return false // the old incarnation is removed first
		}
	}
	return true
}

// AwaitsPromotion reports whether a member is an observer that will be promoted to voter.
func (q *Quorum) AwaitsPromotion(m Member) bool {
	return !m.Voter && q.reconfig.shouldVote(member{id: raftID(m.Node, m.Incarnation)})
}

// addJoiner adds the next acceptable joining node as a learner.
func (r *reconfigurer) addJoiner(out *Output) (change, bool) {
	for len(r.joinRequests) > 0 {
		id := r.joinRequests[0]
		r.joinRequests = r.joinRequests[1:]
		old, ok := r.self.members.newestIncarnation(nodeOf(id))
		switch {
		case ok && old.id == id: // it is a member already
		case ok && r.liveness.isActive(old.id):
			r.rejectDuplicate(id, old.id, out)
		case len(r.self.members.members) >= maxMembers:
			r.self.warn(nodeOf(id), warnFull, out)
			r.rejectJoin(id, rejectedFull, out)
		default:
			return change{kind: addLearner, id: id}, true
		}
	}
	return change{}, false
}

// rejectDuplicate handles a joiner whose node id belongs to an active member. Usually that
// member is the joiner's own previous incarnation, so no warning is needed. Only if the member
// is heard from after the joiner's first request are there two nodes with one id.
func (r *reconfigurer) rejectDuplicate(joinerID, memberID uint64, out *Output) {
	i := slices.IndexFunc(r.duplicates, func(a activity) bool { return a.id == joinerID })
	// Only note the time of the first request. The joiner repeats it.
	if i < 0 {
		if len(r.duplicates) < maxConfigured {
			r.duplicates = append(r.duplicates, activity{id: joinerID, heardAt: r.self.now})
		}
		return
	}
	member := r.liveness.activityOf(memberID)
	heardSinceRequest := member != nil && member.heardAt > r.duplicates[i].heardAt
	if memberID == r.self.id || heardSinceRequest {
		assert.Reached("quorum: duplicate node id")
		r.self.warn(nodeOf(joinerID), warnDuplicate, out)
		r.rejectJoin(joinerID, rejectedDuplicate, out)
	}
}

// handleJoin queues a join request on the leader. A follower relays it to the leader.
func (r *reconfigurer) handleJoin(m Message, out *Output) {
	join := m.control
	st := r.self.raft.BasicStatus()
	node := nodeOf(join.id)
	switch {
	// This node has no quorum to offer, or the request is its own.
	case !r.self.bootstrapped() || (node == r.self.cfg.ID && join.id == r.self.id):
		return
	case !r.self.isLeader():
		// Relay only a request that came directly from the joiner, so that it cannot circulate. The leader
		// must be known, and be neither this node nor one with the joiner's node id.
		leader := nodeOf(st.Lead)
		hasRelayTarget := st.Lead != raft.None && leader != r.self.cfg.ID && leader != node
		if m.From == node && hasRelayTarget {
			out.Joining = append(out.Joining, Joining{node, join.address})
			out.Messages = append(out.Messages, Message{From: r.self.cfg.ID, To: leader, quorum: m.quorum, control: join})
		}
		return
	// The joiner already belongs to a quorum with another id.
	case m.quorum != 0 && m.quorum != r.self.members.quorum:
		r.self.warn(node, warnQuorum, out)
		r.rejectJoin(join.id, rejectedOtherQuorum, out)
		return
	}
	if node != r.self.cfg.ID {
		out.Joining = append(out.Joining, Joining{node, join.address})
	}
	known := r.self.members.contains(join.id) || slices.Contains(r.joinRequests, join.id)
	if !known && len(r.joinRequests) < maxConfigured {
		r.joinRequests = append(r.joinRequests, join.id)
	}
}

func (r *reconfigurer) rejectJoin(id uint64, reason rejectReason, out *Output) {
	if nodeOf(id) != r.self.cfg.ID {
		r.self.sendControl(nodeOf(id), &controlMessage{kind: msgReject, id: id, reason: reason}, out)
	}
}

// transferLeadership starts a transfer to the active voter with the highest match index.
func (r *reconfigurer) transferLeadership() {
	var target, bestMatch uint64
	for _, id := range r.self.members.voterIDs() {
		p, ok := r.self.progress(id)
		if ok && r.liveness.isActive(id) && p.Match > bestMatch && nodeOf(id) != r.self.cfg.ID {
			target, bestMatch = id, p.Match
		}
	}
	if target != 0 && r.self.raft.BasicStatus().LeadTransferee == raft.None {
		r.self.raft.TransferLeader(target)
	}
}
