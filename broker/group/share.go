package group

import (
	"log/slog"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/group/assignor"
	"github.com/pawlbroker/pawl/broker/wire"
)

// shareGroup is a group whose members consume partitions together (KIP-932). The partitions' leaders lock
// single records, so an assignment only spreads the load: members may have a partition in common, and nothing
// is revoked. A partition is assigned once the share coordinator has initialized its state.
type shareGroup struct {
	shard *Shard
	id    string

	// Durable state, which only replay changes. Each field is the value of one kind of key; see share_record.go.
	epoch       *shareEpoch                    // nil without a record
	members     map[string]*shareMember        // by member id, like the next two
	targets     map[string]assignor.Assignment // the assignments of the group epoch
	assignments map[string]shareAssignment     // what each member was last told
	topics      shareTopics                    // nil without a record

	// Transient state, which is lost when the coordinator moves.
	sessions   map[string]*shareSession // by member id
	stale      bool                     // the members or their topics may have changed since the last refresh
	paused     bool                     // syncState waits to retry after a failure; see share_state.go
	unused     bool                     // the last expiry check found no members or topics, and no record has followed
	rebalances []wire.Rebalance         // the most recent, oldest first
}

// initialShareEpoch is the epoch of a group that has never had a member, as in Kafka.
const initialShareEpoch = 1

// shareEpoch is the group epoch, with the hash of the input from which its target assignment was computed.
type shareEpoch struct {
	number    int32
	inputHash int64
}

// shareMember is the metadata of a member. It is immutable once it is in the group.
type shareMember struct {
	rack                 *string
	clientID, clientHost string
	topicNames           []string // the subscribed topics, sorted
}

// shareAssignment is a member's epoch and partitions.
type shareAssignment struct {
	epoch, previousEpoch int32
	partitions           assignor.Assignment
}

func newShareGroup(s *Shard, id string) *shareGroup {
	return &shareGroup{
		shard: s, id: id, stale: true,
		members: map[string]*shareMember{}, targets: map[string]assignor.Assignment{},
		assignments: map[string]shareAssignment{}, sessions: map[string]*shareSession{},
	}
}

func (g *shareGroup) groupEpoch() int32 {
	if g.epoch == nil {
		return initialShareEpoch
	}
	return g.epoch.number
}

// subscribedTopics returns the names that any member subscribes to, sorted.
func (g *shareGroup) subscribedTopics() []string {
	names := map[string]bool{}
	for _, m := range g.members { //pawl:unordered sorted below
		for _, name := range m.topicNames {
			names[name] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// refresh brings a stale group up to date. It starts a new epoch if the input of the assignor has changed,
// and then has the share coordinators initialize or delete the partitions' state as needed. cause is for the
// rebalance history.
func (g *shareGroup) refresh(cause wire.Rebalance, at Moment, out *Out) {
	if !g.stale || g.shard.share.byID[g.id] != g {
		return
	}
	g.stale = false
	input := g.assignorInput()
	if hash := input.hash(); g.epoch == nil || g.epoch.inputHash != hash {
		cause.At, cause.Generation = int64(at.Time()), g.groupEpoch()
		g.rebalances = appendRebalance(g.rebalances, cause)
		for i, target := range input.assign(g.targets) {
			if id := input.members[i]; !target.Equal(g.targets[id]) {
				out.Records = append(out.Records, shareKey{shareTargetKey, g.id, id}.record(encodeTarget(target)))
			}
		}
		// The epoch comes last. If only some of the batches commit, the next refresh starts over.
		next := shareEpoch{g.groupEpoch() + 1, hash}
		out.Records = append(out.Records, shareKey{kind: shareEpochKey, group: g.id}.record(next.encode()))
	}
	out.afterReplay(g.syncState, at)
}

// refreshTopics calls refresh when no particular member is the cause of a new epoch.
func (g *shareGroup) refreshTopics(at Moment, out *Out) {
	g.refresh(wire.Rebalance{Reason: "assignable partitions changed"}, at, out)
}

// removeMember removes a member, and assigns its partitions to the others.
func (g *shareGroup) removeMember(id, reason string, at Moment, out *Out) {
	m := g.members[id]
	g.log(out, slog.LevelInfo, reason, slog.String("member", id), slog.String("client", m.clientID), slog.String("host", m.clientHost))
	g.tombstoneMember(id, out)
	out.afterReplay(func(at Moment, out *Out) { g.refresh(m.rebalanceCause(id, reason), at, out) }, at)
}

func (m *shareMember) rebalanceCause(id, reason string) wire.Rebalance {
	return wire.Rebalance{Reason: reason, Member: id, Client: m.clientID, Host: m.clientHost}
}

// log adds a log line about the group.
func (g *shareGroup) log(out *Out, level slog.Level, text string, attrs ...slog.Attr) {
	out.Lines = append(out.Lines, Line{Level: level, Text: text, Attrs: append([]slog.Attr{slog.String("group", g.id)}, attrs...)})
}
