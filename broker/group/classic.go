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

// classicState is what a classic group is doing. A group that is dead is not there.
type classicState uint8

const (
	classicEmpty      classicState = iota // nobody is a member
	classicPreparing                      // members join for the next generation
	classicCompleting                     // members wait for the leader's assignments
	classicStable                         // members have their assignments
)

// dead is the state of a group that is not there.
const dead = "Dead"

// String is Kafka's name.
func (s classicState) String() string {
	return [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable"}[s]
}

// classic is a group whose members share out partitions, or whatever it is that they
// share, among themselves: one of them, the leader, decides. The coordinator has them
// agree on who they are, and hands on what the leader decides.
//
// What is recorded is the last generation that was Stable or Empty. Until then, members
// have a new generation that a new coordinator would know nothing of, and they join again.
//
// Sources: KIP-62 (rebalance timeout), KIP-134 (initial delay), KIP-345 (static members),
// KIP-394 (member ids are given out first), KIP-559 (protocol in SyncGroup), KIP-800
// (reasons), KIP-814 (static leaders).
type classic struct {
	id string

	// recorded is the hash of the group's last record, if it has one. Only replay
	// changes it.
	recorded  uint64
	hasRecord bool
	// ids are the member ids of the instances in the last record, and value is that
	// record, if there are any.
	ids   map[string]string
	value []byte
	// live says that the group is led by this coordinator: what follows may be ahead of
	// the record. Otherwise it is what the record says.
	live bool
	// decided says that a record was: the group may not just be forgotten any more.
	decided bool
	// unled says that nobody has led the generation: it was a group of KIP-848, and the
	// record names no leader. A coordinator that loads it has the members join.
	unled bool
	// unaware says that the leader may not know that it is one, see classic_growth.go.
	unaware bool

	state        classicState
	initial      bool             // classicPreparing for the first generation after classicEmpty
	since        record.Timestamp // of state, or NoTimestamp
	generation   int32
	protocolType string // the members', opaque; "" if none ever had one
	protocol     string // what this generation's members agree on; "" if there are none
	leader       *classicMember

	members   []*classicMember          // by who came first
	byID      map[string]*classicMember // members, and those who were told an id to join with
	instances map[string]*classicMember // static members, by group.instance.id
	supported map[string]int            // how many members support a protocol
	waiting   int                       // members that wait in JoinGroup
	owing     int                       // members that have not sent SyncGroup yet

	topics     map[string]struct{} // what members subscribe to; nil if they do not tell
	rebalances []wire.Rebalance    // the last ones

	// deadline is when the state has lasted long enough, or Never: joining ends then, or
	// whoever has not sent SyncGroup is out.
	deadline, armed clock.Instant
	grew            bool          // somebody joined since the initial delay began
	left            time.Duration // what the initial delay may be extended by
}

// classicMember is a member of a classic group, or somebody who was told an id.
type classicMember struct {
	group        *classic
	id           string
	instance     *string // group.instance.id of a static member
	client, host string

	session, rebalance time.Duration
	protocols          []kmsg.JoinGroupRequestProtocol // it supports, the best first; no name twice
	assignment         []byte                          // the leader's, opaque

	pending bool // was told an id, and is no member yet
	fresh   bool // has not got an answer to its first JoinGroup yet
	owes    bool // a SyncGroup
	gone    bool // out of the group
	join    waiter
	sync    waiter

	// deadline is when the session ends, unless something is heard of the member.
	// Invariant: a member that does not wait has a timer in the heap at armed, which is
	// not after deadline.
	deadline, armed clock.Instant
}

// waiter is who waits for an answer in which version.
type waiter struct {
	c       wire.Caller
	version int16
	waits   bool
}

const (
	// firstJoin is how long a member waits for the answer to its first JoinGroup. Until
	// then it does not know its id, and if it asks again it is somebody else.
	firstJoin = 5 * time.Minute
	// lookAgain is how long a timer of a member lies in the heap at most, so that those
	// of members that are long gone do not pile up.
	lookAgain = time.Minute
)

func newClassic(id string) *classic {
	return &classic{
		id: id, since: record.NoTimestamp, deadline: clock.Never, armed: clock.Never,
		byID: map[string]*classicMember{}, instances: map[string]*classicMember{}, supported: map[string]int{},
	}
}

func newClassicMember(g *classic, id string) *classicMember {
	return &classicMember{group: g, id: id, deadline: clock.Never, armed: clock.Never}
}

// loadedClassic begins the sessions of the members of a log that was replayed.
func (s *Shard) loadedClassic(at Moment, out *Out) {
	for _, id := range slices.Sorted(maps.Keys(s.classic)) {
		g := s.classic[id]
		g.live = true
		for _, m := range g.members {
			s.touch(m, at)
		}
		if g.state == classicEmpty {
			s.emptiedAt(g, at)
		}
		if g.unled {
			s.prepareRebalance(g, why{reason: "group downgraded from the consumer protocol"}, at, out)
		} else if len(g.members) > s.cfg.MaxSize {
			s.prepareRebalance(g, why{reason: "group exceeds group.max.size"}, at, out)
		}
		g.unaware = g.leader != nil && g.leader.instance != nil
		s.lookForGrowth(g, at, out)
	}
	s.timer.Add(at.Now.Add(s.lookForEmpty()), emptyCheck{})
}

// validate is the member of an id, or why it may not do what it asks for.
func (g *classic) validate(member string, instance *string) (*classicMember, error) {
	if instance != nil {
		switch m := g.instances[*instance]; {
		case m == nil:
			return nil, wire.ErrUnknownMember
		case m.id != member:
			return nil, wire.ErrFencedInstance
		}
	}
	m := g.byID[member]
	if m == nil || m.pending {
		return nil, wire.ErrUnknownMember
	}
	return m, nil
}

// add makes m a member.
func (g *classic) add(m *classicMember) {
	m.pending = false
	g.members = append(g.members, m)
	g.byID[m.id] = m
	if m.instance != nil {
		g.instances[*m.instance] = m
	}
	if g.leader == nil {
		g.leader = m
	}
	g.support(m.protocols, 1)
}

// remove takes m out: its requests, if it has any, must have been answered.
func (g *classic) remove(m *classicMember) {
	pending := m.pending
	g.forget(m)
	if !pending {
		i := slices.Index(g.members, m)
		g.members = slices.Delete(g.members, i, i+1)
	}
	if g.leader == m {
		g.leader = g.first()
	}
}

// removeAll takes those out that out picks, in one pass.
func (g *classic) removeAll(picks func(*classicMember) bool) (removed []*classicMember) {
	g.members = slices.DeleteFunc(g.members, func(m *classicMember) bool {
		if !picks(m) {
			return false
		}
		g.forget(m)
		removed = append(removed, m)
		return true
	})
	if g.leader != nil && g.leader.gone {
		g.leader = g.first()
	}
	return removed
}

func (g *classic) first() *classicMember {
	if len(g.members) == 0 {
		return nil
	}
	return g.members[0]
}

// forget takes m out of everything but members and leader.
func (g *classic) forget(m *classicMember) {
	assert.That(!m.join.waits && !m.sync.waits, "group: removed member has a pending request")
	delete(g.byID, m.id)
	if !m.pending {
		g.support(m.protocols, -1)
		g.synced(m)
		if m.instance != nil && g.instances[*m.instance] == m {
			delete(g.instances, *m.instance)
		}
	}
	// A timer may hold the member for a while.
	m.gone, m.protocols, m.assignment = true, nil, nil
}

// pendings is how many were told an id and have not joined with it yet.
func (g *classic) pendings() int { return len(g.byID) - len(g.members) }

// allJoined reports whether nobody is missing in the next generation.
func (g *classic) allJoined() bool { return g.waiting == len(g.members) && g.pendings() == 0 }

// synced notes that a member owes no SyncGroup.
func (g *classic) synced(m *classicMember) {
	if m.owes {
		m.owes = false
		g.owing--
	}
}

// rebalanceTimeout is the largest of the members', and a moment at least: what is decided
// is replayed by then.
func (g *classic) rebalanceTimeout() time.Duration {
	most := time.Millisecond
	for _, m := range g.members {
		most = max(most, m.rebalance)
	}
	return most
}

func (g *classic) transition(to classicState, at Moment) {
	g.initial = to == classicPreparing && g.state == classicEmpty
	g.state, g.since = to, at.Wall
}

// log adds a line about the group.
func (g *classic) log(out *Out, level slog.Level, text string, attrs ...slog.Attr) {
	out.Lines = append(out.Lines, Line{level, text, append([]slog.Attr{slog.String("group", g.id)}, attrs...)})
}

// check fails if the group's counts are not those of its members.
func (g *classic) check() {
	waiting, owing, statics := 0, 0, 0
	supported := map[string]int{}
	for _, m := range g.members {
		assert.That(g.byID[m.id] == m && !m.pending && !m.gone && m.group == g, "group: member is missing from the index")
		assert.That(!m.join.waits || g.state == classicPreparing, "group: pending JoinGroup outside a rebalance")
		assert.That(!m.sync.waits || g.state == classicCompleting && !m.owes, "group: pending SyncGroup outside CompletingRebalance")
		assert.That(m.join.waits && !m.fresh || m.sync.waits || m.armed <= m.deadline && m.armed != clock.Never,
			"group: idle member has no session deadline")
		for _, p := range m.protocols {
			supported[p.Name]++
		}
		if m.join.waits {
			waiting++
		}
		if m.owes {
			owing++
		}
		if m.instance != nil {
			statics++
			assert.That(g.instances[*m.instance] == m, "group: static member is missing from the instance index")
		}
	}
	assert.That(g.waiting == waiting && g.owing == owing && len(g.instances) == statics && maps.Equal(g.supported, supported),
		"group: inconsistent member counts")
	assert.That(g.owing == 0 || g.state == classicCompleting || g.state == classicStable, "group: SyncGroup expected before the join phase ended")
	assert.That((g.leader == nil) == (len(g.members) == 0), "group: leader and member list are inconsistent")
	assert.That(g.leader == nil || g.byID[g.leader.id] == g.leader, "group: the leader is not a member")
	assert.That(g.state != classicEmpty || len(g.members) == 0, "group: empty group has members")
	assert.That(g.state != classicStable && g.state != classicCompleting || len(g.members) > 0, "group: generation has no members")
	assert.That(g.state != classicPreparing && g.owing == 0 || g.deadline != clock.Never, "group: rebalance has no deadline")
	assert.That(g.deadline == clock.Never || g.armed <= g.deadline, "group: rebalance outlived its deadline")
}

// settle is called at the end of whatever changed a group: one that nobody is in, and that
// no record is of, is forgotten.
func (s *Shard) settle(g *classic) {
	if assert.Slow {
		g.check()
	}
	if g.state == classicEmpty && len(g.byID) == 0 && !g.hasRecord && !g.decided && s.classic[g.id] == g {
		delete(s.classic, g.id)
	}
}
