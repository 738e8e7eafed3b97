package group

import (
	"cmp"
	"encoding/binary"
	"log/slog"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/group/assignor"
	"github.com/pawlbroker/pawl/broker/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// consumerGroup is a group that uses the consumer rebalance protocol, in which the coordinator
// assigns the partitions. Each change of members or topics increments the group epoch, and the
// coordinator computes a target assignment for that epoch. Every member converges on its target
// independently: it first revokes the partitions that it loses, and then receives those that
// their previous owners have released.
//
// Sources: KIP-848, KIP-1251 (commits with older epochs).
type consumerGroup struct {
	shard *Shard
	id    string

	// Durable state, which only replay changes. Names such as groupEpochKey and memberMetadataKey are the kinds of
	// record that store it; see consumer_record.go.
	exists            bool                           // a record of the group has been replayed
	epoch             int32                          // the group epoch
	targetEpoch       int32                          // the epoch of the target assignment; at most epoch
	topicsHash        int64                          // of the subscribed topics' metadata at epoch
	members           []*consumerMember              // sorted by id
	targetAssignments map[string]assignor.Assignment // the target assignment, by member id
	resolvedRegexes   map[string]*resolvedRegex      // by regular expression

	hasEpochRecord, hasTargetEpochRecord bool // whether groupEpochKey and targetEpochKey have a value

	// epochTimestamp is the timestamp of the groupEpochKey record that was loaded, if positive. The last
	// member's departure writes that record, so for an empty group this is when it became empty.
	epochTimestamp record.Timestamp

	// loading is set until the log has been replayed to its end. In a compacted log, members may meanwhile
	// appear to share a partition or an instance id, so owners and staticMemberIDs are unreliable until reindex
	// rebuilds them.
	loading bool

	// Indexes of members, which replaceMember maintains.
	membersByID     map[string]*consumerMember
	staticMemberIDs map[string]string // member ids, by group.instance.id
	// owners maps a partition to the id of the member that is assigned it or has yet to
	// revoke it. There is at most one such member.
	owners            map[partition]string
	subscriptions     map[string]*subscription // by subscriptionKey
	assignorVotes     map[string]int           // the number of members that request each assignor
	regexCounts       map[string]int           // the number of subscribers of each regular expression
	numClassicMembers int                      // the number of members that use the classic protocol

	// Transient state, which is lost when the coordinator moves.
	sessions         map[string]*session        // by member id
	topicsStale      bool                       // topicsHash may be out of date
	regexesStale     bool                       // resolvedRegexes may be out of date
	nextRegexRefresh clock.Instant              // the earliest time to resolve them again
	partitionCounts  map[metadata.TopicID]int32 // of the topics in topicsHash
	rebalances       []wire.Rebalance           // the most recent, oldest first
}

// consumerMember is a member of a consumer group. It is immutable once it is in the group: replay
// replaces it with a modified copy.
type consumerMember struct {
	id string

	// The fields of the memberMetadataKey record.
	instance, rack         *string
	clientID, clientHost   string
	topicNames             []string         // the subscribed topics, sorted
	regex                  string           // the subscribed regular expression, or empty
	rebalanceTimeoutMillis int32            // the time allowed for revoking partitions
	assignor               *string          // the requested server-side assignor, or nil
	classic                *classicMetadata // nil unless the member uses the classic protocol

	// The fields of the currentAssignmentKey record. epoch is at most the group's targetEpoch.
	epoch, previousEpoch int32
	state                reconcile.State
	assigned             partitionSet
	revoking             partitionSet // disjoint from assigned; empty unless reconcile.Unrevoked

	hasMetadataRecord, hasAssignmentRecord bool // whether memberMetadataKey and currentAssignmentKey have a value

	subscription *subscription // the group's entry for topicNames and regex
}

// classicMetadata holds the fields that only a member of the classic protocol has.
type classicMetadata struct {
	sessionTimeoutMillis int32 // the session timeout
	protocols            []kmsg.JoinGroupRequestProtocol
}

// Member epochs that a heartbeat uses to leave the group.
const (
	leaveEpoch       = -1
	staticLeaveEpoch = -2 // a static member leaves temporarily, and keeps its partitions
)

// subscription is shared by all members with the same topic names and regular expression.
type subscription struct {
	names       []string // sorted
	regex       string
	memberCount int // the reference count
}

func newConsumer(s *Shard, id string) *consumerGroup {
	return &consumerGroup{
		shard:             s,
		id:                id,
		targetAssignments: map[string]assignor.Assignment{},
		resolvedRegexes:   map[string]*resolvedRegex{},
		membersByID:       map[string]*consumerMember{},
		staticMemberIDs:   map[string]string{},
		owners:            map[partition]string{},
		subscriptions:     map[string]*subscription{},
		assignorVotes:     map[string]int{},
		regexCounts:       map[string]int{},
		sessions:          map[string]*session{},
		topicsStale:       true,
	}
}

// state returns Kafka's name for the group's state.
func (g *consumerGroup) state() string {
	switch {
	case len(g.members) == 0:
		return stateEmpty
	case g.epoch > g.targetEpoch:
		return "Assigning"
	}
	for _, m := range g.members {
		if !m.progress().Reconciled(g.targetEpoch) {
			return "Reconciling"
		}
	}
	return "Stable"
}

func (m *consumerMember) instanceID() string {
	if m.instance == nil {
		return ""
	}
	return *m.instance
}

// isConsumerMember reports whether the member exists and uses the consumer protocol, not the
// classic one.
func (g *consumerGroup) isConsumerMember(id string) bool {
	m := g.membersByID[id]
	return m != nil && m.classic == nil
}

// subscriptionKey returns a string that identifies a subscription: the regular expression and the sorted
// topic names, each after its length, since they may contain any byte.
func subscriptionKey(names []string, regex string) string {
	key := binary.AppendUvarint(nil, uint64(len(regex)))
	key = append(key, regex...)
	for _, name := range names {
		key = binary.AppendUvarint(key, uint64(len(name)))
		key = append(key, name...)
	}
	return string(key)
}

// owner returns the id of the member that is assigned p or has yet to revoke it, or "".
func (g *consumerGroup) owner(p partition) string { return g.owners[p] }

// replaceMember replaces old with m, and updates the indexes. old is nil to add a member, and m
// is nil to remove one.
func (g *consumerGroup) replaceMember(old, m *consumerMember) {
	// A partitionSet is immutable, so if the copy shares both sets with old, owners needs no update.
	samePartitions := old != nil && m != nil && sameBackingSlice(old.assigned, m.assigned) && sameBackingSlice(old.revoking, m.revoking)
	if old != nil {
		g.unindexMetadata(old)
		if !samePartitions {
			g.clearOwner(old.assigned)
			g.clearOwner(old.revoking)
		}
	}
	id := ""
	if m != nil {
		id = m.id
		g.indexMetadata(m)
		if !samePartitions {
			g.setOwner(m.assigned, id)
			g.setOwner(m.revoking, id)
		}
	} else {
		id = old.id
	}
	i, found := slices.BinarySearchFunc(g.members, id, func(m *consumerMember, id string) int { return cmp.Compare(m.id, id) })
	switch {
	case m == nil:
		g.members = slices.Delete(g.members, i, i+1)
		delete(g.membersByID, id)
		delete(g.sessions, id)
	case found:
		g.members[i] = m
		g.membersByID[id] = m
	default:
		g.members = slices.Insert(g.members, i, m)
		g.membersByID[id] = m
	}
}

// sameBackingSlice reports whether a and b are the same slice in memory.
func sameBackingSlice(a, b partitionSet) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

// setOwner records member id as the owner of the partitions in set.
func (g *consumerGroup) setOwner(set partitionSet, id string) {
	set.each(func(p partition) bool {
		g.owners[p] = id
		return true
	})
}

// clearOwner records that the partitions in set have no owner.
func (g *consumerGroup) clearOwner(set partitionSet) {
	set.each(func(p partition) bool {
		delete(g.owners, p)
		return true
	})
}

// hasNoOtherOwner reports whether no other member than id owns a partition of set.
func (g *consumerGroup) hasNoOtherOwner(set partitionSet, id string) bool {
	return set.each(func(p partition) bool {
		owner := g.owners[p]
		return owner == "" || owner == id
	})
}

// indexMetadata adds the fields of m's memberMetadataKey record to the group's indexes and counts, and points m at
// its shared subscription.
func (g *consumerGroup) indexMetadata(m *consumerMember) {
	key := subscriptionKey(m.topicNames, m.regex)
	if g.subscriptions[key] == nil {
		g.subscriptions[key] = &subscription{names: m.topicNames, regex: m.regex}
	}
	m.subscription = g.subscriptions[key]
	m.subscription.memberCount++
	m.topicNames, m.regex = m.subscription.names, m.subscription.regex // one copy for all its members
	if m.regex != "" {
		g.regexCounts[m.regex]++
	}
	if m.assignor != nil {
		g.assignorVotes[*m.assignor]++
	}
	if m.classic != nil {
		g.numClassicMembers++
	}
	if m.instance != nil {
		g.staticMemberIDs[*m.instance] = m.id
	}
}

// unindexMetadata removes what indexMetadata added for m.
func (g *consumerGroup) unindexMetadata(m *consumerMember) {
	m.subscription.memberCount--
	if m.subscription.memberCount == 0 {
		delete(g.subscriptions, subscriptionKey(m.topicNames, m.regex))
	}
	decrement(g.regexCounts, m.regex)
	if m.assignor != nil {
		decrement(g.assignorVotes, *m.assignor)
	}
	if m.classic != nil {
		g.numClassicMembers--
	}
	if m.instance != nil && g.staticMemberIDs[*m.instance] == m.id {
		delete(g.staticMemberIDs, *m.instance)
	}
}

func decrement(counts map[string]int, key string) {
	if n := counts[key]; n > 1 {
		counts[key] = n - 1
	} else {
		delete(counts, key)
	}
}

// log adds a log line about the group.
func (g *consumerGroup) log(out *Out, level slog.Level, text string, attrs ...slog.Attr) {
	out.Lines = append(out.Lines, Line{Level: level, Text: text, Attrs: append([]slog.Attr{slog.String("group", g.id)}, attrs...)})
}

// checkInvariants asserts that the group is consistent, above all that no partition has two
// owners.
func (g *consumerGroup) checkInvariants() {
	owners := map[partition]string{}
	numClassic, regexSubscribers := 0, 0
	for i, m := range g.members {
		assert.That(g.membersByID[m.id] == m && (i == 0 || g.members[i-1].id < m.id), "group: members out of order")
		assert.That(m.epoch <= g.targetEpoch || m.epoch <= 0, "group: a member is ahead of the target assignment")
		assert.That(m.state == reconcile.Unrevoked || len(m.revoking) == 0, "group: member state disagrees with its pending revocations")
		assert.That(m.subscription != nil && g.subscriptions[subscriptionKey(m.topicNames, m.regex)] == m.subscription,
			"group: subscription has no members")
		for _, set := range []partitionSet{m.assigned, m.revoking} {
			set.each(func(p partition) bool {
				assert.That(owners[p] == "", "group: two members have one partition")
				owners[p] = m.id
				return true
			})
		}
		if m.classic != nil {
			numClassic++
		}
		if m.regex != "" {
			regexSubscribers++
		}
		if m.instance != nil {
			assert.That(g.staticMemberIDs[*m.instance] == m.id, "group: static member is missing from the instance index")
		}
	}
	assert.That(maps.Equal(owners, g.owners), "group: owner index has stale entries")
	assert.That(len(g.membersByID) == len(g.members) && numClassic == g.numClassicMembers, "group: inconsistent member counts")
	assert.That(g.targetEpoch <= g.epoch, "group: a target assignment ahead of its group")
	for _, n := range g.regexCounts { //pawl:unordered a sum
		regexSubscribers -= n
	}
	assert.That(regexSubscribers == 0, "group: inconsistent regex counts")
}
