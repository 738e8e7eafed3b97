package streams

import (
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/session"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/task"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/topology"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/validate"
	"github.com/pawlbroker/pawl/storage/record"
)

// group is a streams group.
type group struct {
	shard.Base
	validate.Epochs
	groups *Groups

	// Durable state, which only replay changes.
	groupEpoch
	targetEpoch int32                 // the epoch of the target assignment; at most epoch
	targets     map[string]task.Set   // the target assignment, by member id
	members     []*member             // sorted by id
	holders     map[task.ID][]*member // the members that are assigned each task or have yet to revoke it; may be nil
	topology    *topology.Topology    // nil without a record

	// The flags say that groupEpoch and targetEpoch come from records in __consumer_offsets. A tombstone clears its flag.
	hasEpochRecord, hasTargetEpochRecord bool
	epochTimestamp                       record.Timestamp // of the loaded epoch record: when an empty group became empty

	// Transient state, which is lost when the coordinator moves.
	sessions   *session.Table[sessionData]
	layout     layout        // the topology's tasks and partition counts, as of the last heartbeat
	creation   topicCreation // of the topology's internal topics
	delayUntil clock.Instant // the end of the initial rebalance delay
	shutdownBy string        // the id of the member that asked the application to shut down, or ""
	// endpointEpoch changes with the members' endpoints and the tasks behind them.
	endpointEpoch int32
}

// groupEpoch is the group epoch, and the inputs of the assignment whose change increments it.
type groupEpoch struct {
	epoch      int32
	topicsHash int64
	// validatedTopology is the topology's epoch if its topics exist and fit it, and otherwise -1.
	validatedTopology int32
	configs           []keyValue // the group settings that the assignor uses
}

// initialEpoch is the state of a group without records. Its epoch is above 0 because members have it
// during the initial rebalance delay.
var initialEpoch = groupEpoch{epoch: 1, validatedTopology: -1}

type keyValue struct{ key, value string }

// member is a stream thread. It is immutable once it is in the group.
type member struct {
	id string
	memberMetadata
	task.Progress

	// memberMetadata and Progress are stored in separate records. The member exists as long as it has either.
	hasMetadataRecord, hasAssignmentRecord bool
}

// memberMetadata is what a member says about itself.
type memberMetadata struct {
	instance, rack         *string
	clientID, clientHost   string
	rebalanceTimeoutMillis int32
	topologyEpoch          int32
	process                string         // the id of the application instance
	endpoint               *kmsg.Endpoint // for interactive queries, or nil
	tags                   []keyValue     // sorted by key
}

func newGroup(gs *Groups, id string) *group {
	g := &group{
		Base:   shard.Base{Shard: gs.shard, ID: id},
		groups: gs, groupEpoch: initialEpoch, targetEpoch: initialEpoch.epoch,
		targets: map[string]task.Set{},
	}
	g.Epochs = validate.Epochs{Group: g}
	g.sessions = session.NewTable[sessionData](g, &g.Base, "tasks")
	return g
}

func (g *group) state() string {
	switch {
	case len(g.members) == 0:
		return shard.StateEmpty
	case g.topology == nil || g.validatedTopology != g.topology.Epoch:
		return "NotReady"
	case g.epoch > g.targetEpoch:
		return "Assigning"
	case slices.ContainsFunc(g.members, func(m *member) bool { return !m.Reconciled(g.targetEpoch) }):
		return "Reconciling"
	}
	return "Stable"
}

func searchMembers(members []*member, id string) (int, bool) {
	return slices.BinarySearchFunc(members, id, func(m *member, id string) int { return strings.Compare(m.id, id) })
}

func (g *group) member(id string) *member {
	if i, ok := searchMembers(g.members, id); ok {
		return g.members[i]
	}
	return nil
}

// staticMember returns the member with an instance id, or nil. likelyID is the member to try first.
func (g *group) staticMember(instance *string, likelyID string) *member {
	hasInstance := func(m *member) bool { return m != nil && format.EqualOptional(m.instance, instance) }
	if m := g.member(likelyID); hasInstance(m) {
		return m
	}
	if i := slices.IndexFunc(g.members, hasInstance); i >= 0 {
		return g.members[i]
	}
	return nil
}

// holds reports whether m is assigned a task or has yet to revoke it, and whether as the active member.
func (m *member) holds(id task.ID) (held, active bool) {
	for _, set := range [...]task.Set{m.Revoking, m.Assigned} {
		if t, ok := set.Find(id); ok {
			held = true
			active = active || t.Role == task.Active
		}
	}
	return held, active
}

func (m *memberMetadata) tag(key string) (value string, ok bool) {
	i, ok := slices.BinarySearchFunc(m.tags, key, func(t keyValue, key string) int { return strings.Compare(t.key, key) })
	if !ok {
		return "", false
	}
	return m.tags[i].value, true
}

// samePlacement reports whether the assignor has no reason to treat two members differently.
func (m *memberMetadata) samePlacement(other *memberMetadata) bool {
	return m.process == other.process && m.topologyEpoch == other.topologyEpoch &&
		format.EqualOptional(m.rack, other.rack) && slices.Equal(m.tags, other.tags)
}

func (m *memberMetadata) sameEndpoint(other *memberMetadata) bool {
	a, b := m.endpoint, other.endpoint
	if a == nil || b == nil {
		return a == b
	}
	return a.Host == b.Host && a.Port == b.Port
}

func (m *memberMetadata) equal(other *memberMetadata) bool {
	return m.samePlacement(other) && m.sameEndpoint(other) && format.EqualOptional(m.instance, other.instance) &&
		m.clientID == other.clientID && m.clientHost == other.clientHost && m.rebalanceTimeoutMillis == other.rebalanceTimeoutMillis
}

func (m *member) identity() shard.Identity {
	return shard.Identity{Member: m.id, Client: m.clientID, Host: m.clientHost}
}

// stickyAssignor is the name of the only task assignor.
const stickyAssignor = "sticky"

// rackAwareTags returns the keys of the client tags over which the copies of a task are spread.
func (g *group) rackAwareTags() []string {
	const name = "streams.rack.aware.assignment.tags"
	list := g.Shard.Config.Broker.Text("group." + name)
	for _, c := range g.Shard.Image.GroupConfigs(g.ID) {
		if c.Name == name {
			list = c.Value
		}
	}
	return strings.Fields(strings.ReplaceAll(list, ",", " "))
}

// assignmentConfigs returns the settings that the assignor uses, as Kafka records them.
func (g *group) assignmentConfigs() []keyValue {
	configs := []keyValue{{"num.standby.replicas", strconv.FormatInt(g.Setting("streams.num.standby.replicas"), 10)}}
	if tags := g.rackAwareTags(); len(tags) > 0 {
		configs = append(configs, keyValue{"rack.aware.assignment.tags", strings.Join(tags, ",")})
	}
	return configs
}
