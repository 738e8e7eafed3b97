package group

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// classicState is the state of a classic group. Kafka's Dead state has no constant, because a
// dead group is removed from the shard.
type classicState uint8

const (
	classicEmpty      classicState = iota // the group has no members
	classicPreparing                      // members are joining the next generation
	classicCompleting                     // members wait for the leader's assignments
	classicStable                         // members have their assignments
)

// String returns Kafka's name for the state.
func (s classicState) String() string {
	return [...]string{stateEmpty, "PreparingRebalance", "CompletingRebalance", "Stable"}[s]
}

// classicGroup is a group that uses the classic rebalance protocol. One member, the leader, assigns partitions or
// other resources. The coordinator only establishes the membership of each generation and distributes the
// leader's assignments.
//
// A rebalance has two phases, in each of which the coordinator defers its responses. In the join phase
// (classicPreparing) it collects a JoinGroup from every member. In the sync phase (classicCompleting) the
// members' SyncGroup requests wait for the leader's, which brings the assignments.
//
// The group is stored as one record in __consumer_offsets, which holds the last generation that was Stable or
// Empty. A rebalance changes only the state in memory, which is then ahead of the record. A new coordinator
// knows nothing of that rebalance, so the members rejoin.
//
// Sources: KIP-62 (rebalance timeout), KIP-134 (initial delay), KIP-345 (static members), KIP-394 (member id
// required to join), KIP-559 (protocol in SyncGroup), KIP-800 (reasons), KIP-814 (static leaders).
type classicGroup struct {
	shard *Shard
	id    string

	// hasRecord is set once a record of the group has been replayed, and recordHash is the hash of the last
	// one. Only replay changes the two.
	recordHash uint64
	hasRecord  bool
	// recordedMemberIDs maps the instance ids in the last record to their member ids, and
	// recordValue is that record's value. Both are nil if it has no static members.
	recordedMemberIDs map[string]string
	recordValue       []byte
	// serving is false while the shard loads, when each replayed record replaces the group. Once it is set, the
	// group serves requests and may be ahead of its record, so replay leaves the fields below alone.
	serving bool
	// recordWritten is set as soon as this coordinator produces a record of the group, which is before the
	// replay of that record sets hasRecord. It keeps removeIfUnused from removing the group in between.
	recordWritten bool
	// downgraded means that the generation was converted from a consumer group and has
	// never had a leader. Its record names none, and a coordinator that loads such a
	// record starts a rebalance.
	downgraded bool
	// leaderActsAsFollower means that the leader is a static member that may have restarted without learning that it
	// leads, as happens before JoinGroup version 9. Such a leader does not start a rebalance when a topic
	// gains partitions, so the coordinator does; see classic_new_partitions.go.
	leaderActsAsFollower bool

	state classicState
	// initialRebalance is set while the state is classicPreparing after classicEmpty.
	initialRebalance bool
	// stateTimestamp is when the group entered its state, or NoTimestamp.
	stateTimestamp record.Timestamp
	generation     int32
	protocolType   string // opaque, and common to all members; "" until a member has joined
	protocol       string // selected for this generation; "" if it has no members
	// leader is one of members, and nil exactly if there are none.
	leader *classicMember

	members        []*classicMember          // in the order in which they joined
	membersByID    map[string]*classicMember // members and pending members
	staticMembers  map[string]*classicMember // static members, by group.instance.id
	protocolCounts map[string]int            // the number of members that support each protocol
	awaitingJoin   int                       // the number of members whose JoinGroup is deferred
	pendingSyncs   int                       // the number of members that have yet to send SyncGroup

	subscribedTopics map[string]struct{} // the members' subscribed topics; nil if unknown
	rebalances       []wire.Rebalance    // the most recent, oldest first

	// deadline is when the current phase times out, or Never. In classicPreparing the join phase then ends;
	// in later states, members with syncPending are removed. timerAt is when the group's entry in the
	// shard's timer heap fires. Invariant: unless deadline is Never, timerAt <= deadline.
	deadline, timerAt clock.Instant
	newMemberAdded    bool          // a member joined during the current initial delay
	delayRemaining    time.Duration // how much further the initial delay may be extended
}

// classicMember is a member or a pending member of a classic group.
type classicMember struct {
	group                *classicGroup
	id                   string
	instanceID           *string // group.instance.id of a static member
	clientID, clientHost string

	sessionTimeout, rebalanceTimeout time.Duration
	// protocols are those that the member supports, preferred first. Their names are unique.
	protocols []kmsg.JoinGroupRequestProtocol
	// assignment comes from the leader, and is opaque.
	assignment []byte

	// pending means that the client has been given this id but has not joined with it
	// (KIP-394). A pending member is in the group's membersByID only.
	pending      bool
	isNew        bool           // the member's first JoinGroup has had no response yet
	syncPending  bool           // the member has not sent SyncGroup in this generation
	removed      bool           // the member is no longer in the group, so its timers do nothing
	deferredJoin responseHandle // the deferred JoinGroup; only in classicPreparing
	deferredSync responseHandle // the deferred SyncGroup; only in classicCompleting

	// deadline is when the member's session expires unless it is renewed, and timerAt is when its entry in
	// the shard's timer heap fires. Invariant: a member that is new or has no deferred request has such an
	// entry, and timerAt <= deadline.
	deadline, timerAt clock.Instant
}

// responseHandle identifies a request whose response may be deferred. The zero value is no request.
type responseHandle struct {
	caller  wire.Caller
	version int16
	waiting bool // false only in the zero value
}

const (
	// newMemberJoinTimeout bounds how long a new member waits for its first JoinGroup response.
	// The client does not know its id until then, so a retry adds another member.
	newMemberJoinTimeout = 5 * time.Minute
	// maxTimerDelay bounds how far ahead a timer is scheduled, so that the timers of removed
	// members do not accumulate in the heap.
	maxTimerDelay = time.Minute
)

func newClassic(s *Shard, id string) *classicGroup {
	return &classicGroup{
		shard:          s,
		id:             id,
		stateTimestamp: record.NoTimestamp,
		deadline:       clock.Never,
		timerAt:        clock.Never,
		membersByID:    map[string]*classicMember{},
		staticMembers:  map[string]*classicMember{},
		protocolCounts: map[string]int{},
	}
}

func newClassicMember(g *classicGroup, id string) *classicMember {
	return &classicMember{group: g, id: id, deadline: clock.Never, timerAt: clock.Never}
}

// validateMember returns the member with the given ids, or an error if it is unknown, pending
// or fenced.
func (g *classicGroup) validateMember(memberID string, instanceID *string) (*classicMember, error) {
	if instanceID != nil {
		m := g.staticMembers[*instanceID]
		switch {
		case m == nil:
			return nil, wire.ErrUnknownMember
		case m.id != memberID:
			return nil, wire.ErrFencedInstance
		}
	}
	m := g.membersByID[memberID]
	if m == nil || m.pending {
		return nil, wire.ErrUnknownMember
	}
	return m, nil
}

// validateGeneration is like validateMember, and also requires the current generation.
func (g *classicGroup) validateGeneration(memberID string, instanceID *string, generation int32) (*classicMember, error) {
	m, err := g.validateMember(memberID, instanceID)
	if err == nil && generation != g.generation {
		return nil, wire.ErrIllegalGeneration
	}
	return m, err
}

// add adds m to the members. The first member becomes the leader.
func (g *classicGroup) add(m *classicMember) {
	m.pending = false
	g.members = append(g.members, m)
	g.membersByID[m.id] = m
	if m.instanceID != nil {
		g.staticMembers[*m.instanceID] = m
	}
	if g.leader == nil {
		g.leader = m
	}
	g.countProtocols(m.protocols, 1)
}

// remove removes a member or pending member, which must have no deferred request.
func (g *classicGroup) remove(m *classicMember) {
	wasPending := m.pending
	g.unindex(m)
	if !wasPending {
		i := slices.Index(g.members, m)
		g.members = slices.Delete(g.members, i, i+1)
	}
	if g.leader == m {
		g.leader = g.firstMember()
	}
}

// removeFunc removes the members for which del returns true, in one pass, and returns them.
func (g *classicGroup) removeFunc(del func(*classicMember) bool) (removed []*classicMember) {
	g.members = slices.DeleteFunc(g.members, func(m *classicMember) bool {
		if !del(m) {
			return false
		}
		g.unindex(m)
		removed = append(removed, m)
		return true
	})
	if g.leader != nil && g.leader.removed {
		g.leader = g.firstMember()
	}
	return removed
}

func (g *classicGroup) firstMember() *classicMember {
	if len(g.members) == 0 {
		return nil
	}
	return g.members[0]
}

// unindex removes m from the group's indexes and counts. The caller updates members and leader.
func (g *classicGroup) unindex(m *classicMember) {
	assert.That(!m.deferredJoin.waiting && !m.deferredSync.waiting, "group: removed member has a pending request")
	delete(g.membersByID, m.id)
	if !m.pending {
		g.countProtocols(m.protocols, -1)
		g.clearPendingSync(m)
		if m.instanceID != nil && g.staticMembers[*m.instanceID] == m {
			delete(g.staticMembers, *m.instanceID)
		}
	}
	// A timer may keep the member reachable for a while, so release its buffers.
	m.protocols, m.assignment = nil, nil
	m.removed = true
}

// numPending returns the number of pending members.
func (g *classicGroup) numPending() int { return len(g.membersByID) - len(g.members) }

// allJoined reports whether every member has rejoined and no member is pending.
func (g *classicGroup) allJoined() bool {
	return g.awaitingJoin == len(g.members) && g.numPending() == 0
}

// clearPendingSync stops expecting a SyncGroup from m.
func (g *classicGroup) clearPendingSync(m *classicMember) {
	if m.syncPending {
		m.syncPending = false
		g.pendingSyncs--
	}
}

// rebalanceTimeout returns the longest of the members' rebalance timeouts. It is at least a
// millisecond, so that the current operation's records are replayed before it expires.
func (g *classicGroup) rebalanceTimeout() time.Duration {
	longest := time.Millisecond
	for _, m := range g.members {
		longest = max(longest, m.rebalanceTimeout)
	}
	return longest
}

func (g *classicGroup) transitionTo(to classicState, at Moment) {
	g.initialRebalance = to == classicPreparing && g.state == classicEmpty
	g.state = to
	g.stateTimestamp = at.Time()
}

// log adds a log line about the group.
func (g *classicGroup) log(out *Out, level slog.Level, text string, attrs ...slog.Attr) {
	out.Lines = append(out.Lines, Line{Level: level, Text: text, Attrs: append([]slog.Attr{slog.String("group", g.id)}, attrs...)})
}

// checkInvariants asserts that the group's indexes, counts and deadlines agree with its members
// and state.
func (g *classicGroup) checkInvariants() {
	deferredJoins, pendingSyncs, numStatic := 0, 0, 0
	supported := map[string]int{}
	for _, m := range g.members {
		assert.That(g.membersByID[m.id] == m && !m.pending && !m.removed && m.group == g, "group: member is missing from the index")
		assert.That(!m.deferredJoin.waiting || g.state == classicPreparing, "group: pending JoinGroup outside a rebalance")
		assert.That(!m.deferredSync.waiting || (g.state == classicCompleting && !m.syncPending),
			"group: pending SyncGroup outside CompletingRebalance")
		// A member needs a session timer unless it waits for a SyncGroup response, or for a JoinGroup
		// response other than its first.
		awaitsResponse := (m.deferredJoin.waiting && !m.isNew) || m.deferredSync.waiting
		hasTimer := m.timerAt <= m.deadline && m.timerAt != clock.Never
		assert.That(awaitsResponse || hasTimer, "group: idle member has no session deadline")
		for _, p := range m.protocols {
			supported[p.Name]++
		}
		if m.deferredJoin.waiting {
			deferredJoins++
		}
		if m.syncPending {
			pendingSyncs++
		}
		if m.instanceID != nil {
			numStatic++
			assert.That(g.staticMembers[*m.instanceID] == m, "group: static member is missing from the instance index")
		}
	}
	countsMatch := g.awaitingJoin == deferredJoins && g.pendingSyncs == pendingSyncs && len(g.staticMembers) == numStatic
	assert.That(countsMatch && maps.Equal(g.protocolCounts, supported), "group: inconsistent member counts")

	joinPhaseOver := g.state == classicCompleting || g.state == classicStable
	assert.That(g.pendingSyncs == 0 || joinPhaseOver, "group: SyncGroup expected before the join phase ended")
	assert.That((g.leader == nil) == (len(g.members) == 0), "group: leader and member list are inconsistent")
	assert.That(g.leader == nil || g.membersByID[g.leader.id] == g.leader, "group: the leader is not a member")
	assert.That(g.state != classicEmpty || len(g.members) == 0, "group: empty group has members")
	assert.That(!joinPhaseOver || len(g.members) > 0, "group: generation has no members")
	needsDeadline := g.state == classicPreparing || g.pendingSyncs != 0
	assert.That(!needsDeadline || g.deadline != clock.Never, "group: rebalance has no deadline")
	assert.That(g.deadline == clock.Never || g.timerAt <= g.deadline, "group: rebalance outlived its deadline")
}

// removeIfUnused must end every operation that changes a group. It removes the group from the
// shard if it has no members, no pending members and no record.
func (g *classicGroup) removeIfUnused() {
	if assert.Slow {
		g.checkInvariants()
	}
	isEmpty := g.state == classicEmpty && len(g.membersByID) == 0
	isRecorded := g.hasRecord || g.recordWritten
	if isEmpty && !isRecorded && g.shard.classic[g.id] == g {
		delete(g.shard.classic, g.id)
	}
}
