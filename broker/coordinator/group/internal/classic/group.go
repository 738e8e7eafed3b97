package classic

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// state is the state of a classic group. Kafka's Dead state has no constant, because a
// dead group is removed from the shard.
type state uint8

const (
	stateEmpty      state = iota // the group has no members
	statePreparing               // members are joining the next generation
	stateCompleting              // members wait for the leader's assignments
	stateStable                  // members have their assignments
)

func (s state) String() string {
	return [...]string{shard.StateEmpty, "PreparingRebalance", "CompletingRebalance", "Stable"}[s]
}

// Group is a classic group.
type Group struct {
	shard.Base
	groups *Groups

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
	// gains partitions, so the coordinator does; see new_partitions.go.
	leaderActsAsFollower bool

	state state
	// initialRebalance is set while the state is statePreparing after stateEmpty.
	initialRebalance bool
	// stateTimestamp is when the group entered its state, or NoTimestamp.
	stateTimestamp record.Timestamp
	generation     int32
	protocolType   string // opaque, and common to all members; "" until a member has joined
	protocol       string // selected for this generation; "" if it has no members
	// leader is one of members, and nil exactly if there are none.
	leader *member

	members        []*member          // in the order in which they joined
	membersByID    map[string]*member // members and pending members
	staticMembers  map[string]*member // static members, by group.instance.id
	protocolCounts map[string]int     // the number of members that support each protocol
	awaitingJoin   int                // the number of members whose JoinGroup is deferred
	pendingSyncs   int                // the number of members that have yet to send SyncGroup

	subscribedTopics map[string]struct{} // the members' subscribed topics; nil if unknown

	// deadline is when the current phase times out, or Never. In statePreparing the join phase then ends;
	// in later states, members with syncPending are removed. Unless it is Never, alarm covers it.
	deadline       clock.Instant
	alarm          shard.Alarm
	newMemberAdded bool          // a member joined during the current initial delay
	delayRemaining time.Duration // how much further the initial delay may be extended
}

// MemberInfo is the part of a member that survives a conversion of its group.
type MemberInfo struct {
	ID                   string
	InstanceID           *string // group.instance.id of a static member
	ClientID, ClientHost string

	SessionTimeout, RebalanceTimeout time.Duration
	// Protocols are those that the member supports, preferred first. Their names are unique.
	Protocols []kmsg.JoinGroupRequestProtocol
	// Assignment comes from the leader, and is opaque.
	Assignment []byte
}

// member is a member or a pending member of a classic group.
type member struct {
	group *Group
	MemberInfo

	// pending means that the client has been given this id but has not joined with it
	// (KIP-394). A pending member is in the group's membersByID only.
	pending      bool
	isNew        bool           // the member's first JoinGroup has had no response yet
	syncPending  bool           // the member has not sent SyncGroup in this generation
	removed      bool           // the member is no longer in the group, so its timers do nothing
	deferredJoin ResponseHandle // the deferred JoinGroup; only in statePreparing
	deferredSync ResponseHandle // the deferred SyncGroup; only in stateCompleting

	// deadline is when the member's session expires unless it is renewed. alarm covers it if the member is new or has
	// no deferred request.
	deadline clock.Instant
	alarm    shard.Alarm
}

// ResponseHandle identifies a request whose response may be deferred. The zero value is no request.
type ResponseHandle struct {
	Caller  wire.Caller
	Version int16
	waiting bool // false only in the zero value
}

// newMemberJoinTimeout bounds how long a new member waits for its first JoinGroup response.
// The client does not know its id until then, so a retry adds another member.
const newMemberJoinTimeout = 5 * time.Minute

func newGroup(gs *Groups, id string) *Group {
	return &Group{
		Base:           shard.Base{Shard: gs.shard, ID: id},
		groups:         gs,
		stateTimestamp: record.NoTimestamp,
		deadline:       clock.Never,
		membersByID:    map[string]*member{},
		staticMembers:  map[string]*member{},
		protocolCounts: map[string]int{},
	}
}

func newMember(g *Group, id string) *member {
	return &member{group: g, MemberInfo: MemberInfo{ID: id}, deadline: clock.Never}
}

// validateMember returns the member with the given ids, or an error if it is unknown, pending
// or fenced.
func (g *Group) validateMember(memberID string, instanceID *string) (*member, error) {
	if instanceID != nil {
		m := g.staticMembers[*instanceID]
		switch {
		case m == nil:
			return nil, wire.ErrUnknownMember
		case m.ID != memberID:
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
func (g *Group) validateGeneration(memberID string, instanceID *string, generation int32) (*member, error) {
	m, err := g.validateMember(memberID, instanceID)
	if err == nil && generation != g.generation {
		return nil, wire.ErrIllegalGeneration
	}
	return m, err
}

// add adds m to the members. The first member becomes the leader.
func (g *Group) add(m *member) {
	m.pending = false
	g.members = append(g.members, m)
	g.membersByID[m.ID] = m
	if m.InstanceID != nil {
		g.staticMembers[*m.InstanceID] = m
	}
	if g.leader == nil {
		g.leader = m
	}
	g.countProtocols(m.Protocols, 1)
}

// remove removes a member or pending member, which must have no deferred request.
func (g *Group) remove(m *member) {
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
func (g *Group) removeFunc(del func(*member) bool) (removed []*member) {
	g.members = slices.DeleteFunc(g.members, func(m *member) bool {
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

func (g *Group) firstMember() *member {
	if len(g.members) == 0 {
		return nil
	}
	return g.members[0]
}

// unindex removes m from the group's indexes and counts. The caller updates members and leader.
func (g *Group) unindex(m *member) {
	assert.That(!m.deferredJoin.waiting && !m.deferredSync.waiting, "group: removed member has a pending request")
	delete(g.membersByID, m.ID)
	if !m.pending {
		g.countProtocols(m.Protocols, -1)
		g.clearPendingSync(m)
		if m.InstanceID != nil && g.staticMembers[*m.InstanceID] == m {
			delete(g.staticMembers, *m.InstanceID)
		}
	}
	// A timer may keep the member reachable for a while, so release its buffers.
	m.Protocols, m.Assignment = nil, nil
	m.removed = true
}

func (g *Group) numPending() int { return len(g.membersByID) - len(g.members) }

// allJoined reports whether every member has rejoined and no member is pending.
func (g *Group) allJoined() bool {
	return g.awaitingJoin == len(g.members) && g.numPending() == 0
}

func (g *Group) clearPendingSync(m *member) {
	if m.syncPending {
		m.syncPending = false
		g.pendingSyncs--
	}
}

// rebalanceTimeout returns the longest of the members' rebalance timeouts. It is at least a
// millisecond, so that the current operation's records are replayed before it expires.
func (g *Group) rebalanceTimeout() time.Duration {
	longest := time.Millisecond
	for _, m := range g.members {
		longest = max(longest, m.RebalanceTimeout)
	}
	return longest
}

func (g *Group) transitionTo(to state, at shard.EventTime) {
	g.initialRebalance = to == statePreparing && g.state == stateEmpty
	g.state = to
	g.stateTimestamp = at.Time()
}

// CheckInvariants asserts that the group's indexes, counts and deadlines agree with its members
// and state.
func (g *Group) CheckInvariants() {
	deferredJoins, pendingSyncs, numStatic := 0, 0, 0
	supported := map[string]int{}
	for _, m := range g.members {
		assert.That(g.membersByID[m.ID] == m && !m.pending && !m.removed && m.group == g, "group: member is missing from the index")
		assert.That(!m.deferredJoin.waiting || g.state == statePreparing, "group: pending JoinGroup outside a rebalance")
		assert.That(!m.deferredSync.waiting || (g.state == stateCompleting && !m.syncPending),
			"group: pending SyncGroup outside CompletingRebalance")
		// A member needs a session timer unless it waits for a SyncGroup response, or for a JoinGroup
		// response other than its first.
		awaitsResponse := (m.deferredJoin.waiting && !m.isNew) || m.deferredSync.waiting
		hasTimer := m.alarm.Covers(m.deadline)
		assert.That(awaitsResponse || hasTimer, "group: idle member has no session deadline")
		for _, p := range m.Protocols {
			supported[p.Name]++
		}
		if m.deferredJoin.waiting {
			deferredJoins++
		}
		if m.syncPending {
			pendingSyncs++
		}
		if m.InstanceID != nil {
			numStatic++
			assert.That(g.staticMembers[*m.InstanceID] == m, "group: static member is missing from the instance index")
		}
	}
	countsMatch := g.awaitingJoin == deferredJoins && g.pendingSyncs == pendingSyncs && len(g.staticMembers) == numStatic
	assert.That(countsMatch && maps.Equal(g.protocolCounts, supported), "group: inconsistent member counts")

	joinPhaseOver := g.state == stateCompleting || g.state == stateStable
	assert.That(g.pendingSyncs == 0 || joinPhaseOver, "group: SyncGroup expected before the join phase ended")
	assert.That((g.leader == nil) == (len(g.members) == 0), "group: leader and member list are inconsistent")
	assert.That(g.leader == nil || g.membersByID[g.leader.ID] == g.leader, "group: the leader is not a member")
	assert.That(g.state != stateEmpty || len(g.members) == 0, "group: empty group has members")
	assert.That(!joinPhaseOver || len(g.members) > 0, "group: generation has no members")
	needsDeadline := g.state == statePreparing || g.pendingSyncs != 0
	assert.That(!needsDeadline || g.deadline != clock.Never, "group: rebalance has no deadline")
	assert.That(g.deadline == clock.Never || g.alarm.Covers(g.deadline), "group: rebalance outlived its deadline")
}

// removeIfUnused must end every operation that changes a group. It removes the group from the
// shard if it has no members, no pending members and no record.
func (g *Group) removeIfUnused() {
	if assert.Slow {
		g.CheckInvariants()
	}
	isEmpty := g.state == stateEmpty && len(g.membersByID) == 0
	isRecorded := g.hasRecord || g.recordWritten
	if isEmpty && !isRecorded && g.groups.ByID[g.ID] == g {
		g.groups.Remove(g.ID)
	}
}
