package group

import (
	"log/slog"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/group/internal/task"
	"github.com/pawlbroker/pawl/broker/group/internal/topology"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// streamsGroup is the stream threads of one Kafka Streams application. It rebalances like a consumer group,
// with tasks in place of partitions. The tasks follow from the topology, which the first member supplies.
//
// A task is one partition of a subtopology. It has one active member, which processes it, and may have standby
// members, which keep copies of its state. A process is an instance of the application, with one or more members.
//
// The group keeps no index from tasks or instance ids to members, which the replay of records would have to keep
// consistent. It searches the members instead, which is needed only when one joins or gains a task.
//
// Source: KIP-1071.
type streamsGroup struct {
	shard *Shard
	id    string

	// Durable state, which only replay changes.
	streamsEpoch
	targetEpoch int32               // the epoch of the target assignment; at most epoch
	targets     map[string]task.Set // the target assignment, by member id
	members     []*streamsMember    // sorted by id
	topology    *topology.Topology  // nil without a record

	// The flags say that streamsEpoch and targetEpoch come from records in __consumer_offsets. A tombstone clears its flag.
	hasEpochRecord, hasTargetEpochRecord bool
	epochTimestamp                       record.Timestamp // of the loaded epoch record: when an empty group became empty

	// Transient state, which is lost when the coordinator moves.
	sessions   map[string]*streamsSession // by member id
	timerAt    clock.Instant              // when the group's timer fires; any other timer is superseded
	layout     streamsLayout              // the topology's tasks and partition counts, as of the last heartbeat
	creation   topicCreation              // of the topology's internal topics
	delayUntil clock.Instant              // the end of the initial rebalance delay
	shutdownBy string                     // the id of the member that asked the application to shut down, or ""
	// endpointEpoch changes with the members' endpoints and the tasks behind them.
	endpointEpoch int32
	rebalances    []wire.Rebalance // the most recent, oldest first
}

// streamsEpoch is the group epoch, and the inputs of the assignment whose change increments it.
type streamsEpoch struct {
	epoch      int32
	topicsHash int64
	// validatedTopology is the topology's epoch if its topics exist and fit it, and otherwise -1.
	validatedTopology int32
	configs           []keyValue // the group settings that the assignor uses
}

// initialStreamsEpoch is the state of a group without records. Its epoch is above 0 because members have it
// during the initial rebalance delay.
var initialStreamsEpoch = streamsEpoch{epoch: 1, validatedTopology: -1}

type keyValue struct{ key, value string }

// streamsMember is a stream thread. It is immutable once it is in the group.
type streamsMember struct {
	id string
	streamsMetadata
	task.Progress

	// streamsMetadata and Progress are stored in separate records. The member exists as long as it has either.
	hasMetadataRecord, hasAssignmentRecord bool
}

// streamsMetadata is what a member says about itself.
type streamsMetadata struct {
	instance, rack         *string
	clientID, clientHost   string
	rebalanceTimeoutMillis int32
	topologyEpoch          int32
	process                string         // the id of the application instance
	endpoint               *kmsg.Endpoint // for interactive queries, or nil
	tags                   []keyValue     // sorted by key
}

func newStreamsGroup(s *Shard, id string) *streamsGroup {
	return &streamsGroup{
		shard: s, id: id, streamsEpoch: initialStreamsEpoch, targetEpoch: initialStreamsEpoch.epoch,
		targets: map[string]task.Set{}, sessions: map[string]*streamsSession{}, timerAt: clock.Never,
	}
}

// state returns Kafka's name for the group's state.
func (g *streamsGroup) state() string {
	switch {
	case len(g.members) == 0:
		return stateEmpty
	case g.topology == nil || g.validatedTopology != g.topology.Epoch:
		return "NotReady"
	case g.epoch > g.targetEpoch:
		return "Assigning"
	case slices.ContainsFunc(g.members, func(m *streamsMember) bool { return !m.Reconciled(g.targetEpoch) }):
		return "Reconciling"
	}
	return "Stable"
}

func searchStreamsMembers(members []*streamsMember, id string) (int, bool) {
	return slices.BinarySearchFunc(members, id, func(m *streamsMember, id string) int { return strings.Compare(m.id, id) })
}

// member returns the member with an id, or nil.
func (g *streamsGroup) member(id string) *streamsMember {
	if i, ok := searchStreamsMembers(g.members, id); ok {
		return g.members[i]
	}
	return nil
}

// staticMember returns the member with an instance id, or nil. likelyID is the member to try first.
func (g *streamsGroup) staticMember(instance *string, likelyID string) *streamsMember {
	hasInstance := func(m *streamsMember) bool { return m != nil && equalOptional(m.instance, instance) }
	if m := g.member(likelyID); hasInstance(m) {
		return m
	}
	if i := slices.IndexFunc(g.members, hasInstance); i >= 0 {
		return g.members[i]
	}
	return nil
}

// holds reports whether m is assigned a task or has yet to revoke it, and whether as the active member.
func (m *streamsMember) holds(id task.ID) (held, active bool) {
	for _, set := range [...]task.Set{m.Revoking, m.Assigned} {
		if t, ok := set.Find(id); ok {
			held = true
			active = active || t.Role == task.Active
		}
	}
	return held, active
}

// tag returns the value of a client tag.
func (m *streamsMetadata) tag(key string) (value string, ok bool) {
	i, ok := slices.BinarySearchFunc(m.tags, key, func(t keyValue, key string) int { return strings.Compare(t.key, key) })
	if !ok {
		return "", false
	}
	return m.tags[i].value, true
}

// samePlacement reports whether the assignor has no reason to treat two members differently.
func (m *streamsMetadata) samePlacement(other *streamsMetadata) bool {
	return m.process == other.process && m.topologyEpoch == other.topologyEpoch &&
		equalOptional(m.rack, other.rack) && slices.Equal(m.tags, other.tags)
}

func (m *streamsMetadata) sameEndpoint(other *streamsMetadata) bool {
	a, b := m.endpoint, other.endpoint
	if a == nil || b == nil {
		return a == b
	}
	return a.Host == b.Host && a.Port == b.Port
}

func (m *streamsMetadata) equal(other *streamsMetadata) bool {
	return m.samePlacement(other) && m.sameEndpoint(other) && equalOptional(m.instance, other.instance) &&
		m.clientID == other.clientID && m.clientHost == other.clientHost && m.rebalanceTimeoutMillis == other.rebalanceTimeoutMillis
}

// addToRebalanceHistory records why the group epoch is incremented. m is the member that caused it, or nil.
func (g *streamsGroup) addToRebalanceHistory(reason string, m *streamsMember, at Moment) {
	r := wire.Rebalance{At: int64(at.Time()), Generation: g.epoch, Reason: reason}
	if m != nil {
		r.Member, r.Client, r.Host = strings.Clone(m.id), strings.Clone(m.clientID), strings.Clone(m.clientHost)
	}
	g.rebalances = appendRebalance(g.rebalances, r)
}

// log adds a log line about the group.
func (g *streamsGroup) log(out *Out, level slog.Level, text string, attrs ...slog.Attr) {
	out.Lines = append(out.Lines, Line{Level: level, Text: text, Attrs: append([]slog.Attr{slog.String("group", g.id)}, attrs...)})
}
