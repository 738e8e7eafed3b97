package share

import (
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/assignor"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/session"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
)

// group is a share group.
type group struct {
	shard.Base
	groups *Groups

	// Durable state, which only replay changes. Each field is the value of one kind of key; see record.go.
	epoch       *epochValue                    // nil without a record
	members     map[string]*member             // by member id, like the next two
	targets     map[string]assignor.Assignment // the assignments of the group epoch
	assignments map[string]assignment          // what each member was last told
	topics      topicStates                    // nil without a record

	// Transient state, which is lost when the coordinator moves.
	sessions      *session.Table[struct{}]
	stale         bool            // the members or their topics may have changed since the last refresh
	topicsVersion uint64          // the shard's, at the last refresh
	deferred      *wire.Rebalance // the cause of a refresh that waits for the assignment interval, or nil
	paused        bool            // syncState waits to retry after a failure; see state.go
	unused        bool            // the last expiry check found no members or topics, and no record has followed
}

// initialEpoch is the epoch of a group that has never had a member, as in Kafka.
const initialEpoch = 1

// epochValue is the group epoch, with the hash of the input from which its target assignment was computed.
type epochValue struct {
	number    int32
	inputHash int64
	// linked means that a cluster link has created the group, and that no client has joined or reset it since.
	linked bool
}

// member is the metadata of a member. It is immutable once it is in the group.
type member struct {
	rack                 *string
	clientID, clientHost string
	topicNames           []string // the subscribed topics, sorted
}

// assignment is a member's epoch and partitions.
type assignment struct {
	epoch, previousEpoch int32
	partitions           assignor.Assignment
}

func newGroup(gs *Groups, id string) *group {
	g := &group{
		Base:   shard.Base{Shard: gs.shard, ID: id},
		groups: gs, stale: true,
		members: map[string]*member{}, targets: map[string]assignor.Assignment{},
		assignments: map[string]assignment{},
	}
	g.sessions = session.NewTable[struct{}](g, &g.Base, "partitions")
	return g
}

func (g *group) groupEpoch() int32 {
	if g.epoch == nil {
		return initialEpoch
	}
	return g.epoch.number
}

func (g *group) isLinked() bool { return g.epoch != nil && g.epoch.linked }

// subscribedTopics returns the names that any member subscribes to, sorted.
func (g *group) subscribedTopics() []string {
	names := map[string]bool{}
	var last []string             // most members have the same subscription
	for _, m := range g.members { //pawl:unordered sorted below
		if slices.Equal(m.topicNames, last) {
			continue
		}
		last = m.topicNames
		for _, name := range m.topicNames {
			names[name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// refresh brings a stale group up to date. It starts a new epoch if the input of the assignor has changed,
// and then has the share coordinators initialize or delete the partitions' state as needed. cause is for the
// rebalance history.
func (g *group) refresh(cause wire.Rebalance, at shard.EventTime, out *shard.Output) {
	g.stale = g.stale || g.topicsVersion != g.Shard.TopicsVersion
	if !g.stale || g.groups.ByID[g.ID] != g {
		return
	}
	if due := g.Pace.Due(&g.Base, "share.assignment.interval.ms"); at.Now < due && !g.isFirstAssignment() {
		g.deferRefresh(cause, due)
		return
	}
	if g.deferred != nil {
		cause, g.deferred = *g.deferred, nil
	}
	g.stale, g.topicsVersion = false, g.Shard.TopicsVersion
	input := g.assignorInput()
	if hash := input.hash(); g.epoch == nil || g.epoch.inputHash != hash {
		g.AddRebalance(cause, g.groupEpoch(), at)
		g.Pace.Assigned(at)
		for i, target := range input.assign(g.targets) {
			if id := input.members[i]; !target.Equal(g.targets[id]) {
				g.Write(format.ShareTarget, id, partset.EncodeTarget(target), out)
			}
		}
		// The epoch comes last. If only some of the batches commit, the next refresh starts over.
		next := epochValue{g.groupEpoch() + 1, hash, g.isLinked() && !g.HasMembers()}
		g.Write(format.ShareEpoch, "", next.encode(), out)
	}
	out.AfterReplay(g.syncState, at)
}

// isFirstAssignment reports whether the group has at most one member, which has no partitions. That does not wait.
func (g *group) isFirstAssignment() bool {
	return len(g.members) <= 1 && !slices.ContainsFunc(slices.Sorted(maps.Keys(g.members)), func(id string) bool { return len(g.targets[id]) > 0 })
}

// deferRefresh schedules one refresh for all changes until due, with the cause of the first.
func (g *group) deferRefresh(cause wire.Rebalance, due clock.Instant) {
	if g.deferred != nil {
		return
	}
	g.deferred = &cause
	g.Shard.Timers.Add(due, shard.Operation(func(at shard.EventTime, out *shard.Output) {
		if g.deferred == &cause {
			g.deferred = nil
			g.refresh(cause, at, out)
		}
	}))
}

// refreshTopics calls refresh when no particular member is the cause of a new epoch.
func (g *group) refreshTopics(at shard.EventTime, out *shard.Output) {
	g.refresh(wire.Rebalance{Reason: "assignable partitions changed"}, at, out)
}

func (g *group) extendSession(id string, at shard.EventTime) {
	g.sessions.Open(id).Renew(g.DurationSetting("share.session.timeout.ms"), at)
}

func (g *group) Identify(id string) (shard.Identity, int32, bool) {
	if m := g.members[id]; m != nil && g.groups.ByID[g.ID] == g {
		return m.identity(id), g.assignments[id].epoch, true
	}
	return shard.Identity{}, 0, false
}

// Expire removes members, and assigns their partitions to the others.
func (g *group) Expire(ids []string, cause wire.Rebalance, at shard.EventTime, out *shard.Output) {
	for _, id := range ids {
		g.tombstoneMember(id, out)
	}
	out.AfterReplay(func(at shard.EventTime, out *shard.Output) { g.refresh(cause, at, out) }, at)
}

func (m *member) identity(id string) shard.Identity {
	return shard.Identity{Member: id, Client: m.clientID, Host: m.clientHost}
}
