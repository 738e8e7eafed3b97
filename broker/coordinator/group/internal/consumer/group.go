package consumer

import (
	"cmp"
	"encoding/binary"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/assignor"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/session"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/validate"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// group is a consumer group.
type group struct {
	shard.Base
	validate.Epochs
	groups *Groups

	// Durable state, which only replay changes.
	exists            bool                           // a record of the group has been replayed
	epoch             int32                          // the group epoch
	targetEpoch       int32                          // the epoch of the target assignment; at most epoch
	topicsHash        int64                          // of the subscribed topics' metadata at epoch
	members           []*member                      // sorted by id
	targetAssignments map[string]assignor.Assignment // the target assignment, by member id
	resolvedRegexes   map[string]*resolvedRegex      // by regular expression

	hasEpochRecord, hasTargetEpochRecord bool // whether ConsumerEpoch and ConsumerTargetEpoch have a value

	// epochTimestamp is the timestamp of the ConsumerEpoch record that was loaded, if positive. The last
	// member's departure writes that record, so for an empty group this is when it became empty.
	epochTimestamp record.Timestamp

	// loading is set until the log has been replayed to its end. In a compacted log, members may meanwhile
	// appear to share a partition or an instance id, so owners and staticMemberIDs are unreliable until reindex
	// rebuilds them.
	loading bool

	// Indexes of members, which replaceMember maintains.
	membersByID     map[string]*member
	staticMemberIDs map[string]string // member ids, by group.instance.id
	// owners maps a partition to the id of the member that is assigned it or has yet to
	// revoke it. There is at most one such member.
	owners            map[partset.Partition]string
	subscriptions     map[string]*subscription // by subscriptionKey
	assignorVotes     map[string]int           // the number of members that request each assignor
	regexCounts       map[string]int           // the number of subscribers of each regular expression
	numClassicMembers int                      // the number of members that use the classic protocol

	// Transient state, which is lost when the coordinator moves.
	sessions                   *session.Table[revocation]
	topicsStale                bool          // topicsHash may be out of date
	regexesStale               bool          // resolvedRegexes may be out of date
	nextRegexRefresh           clock.Instant // the earliest time to resolve them again
	topicsVersion, aclsVersion uint64        // the shard's, as of the last noteImageChanges
}

// member is a member of a consumer group. It is immutable once it is in the group: replay
// replaces it with a modified copy.
type member struct {
	id string

	// The fields of the ConsumerMember record.
	instance, rack         *string
	clientID, clientHost   string
	topicNames             []string         // the subscribed topics, sorted
	regex                  string           // the subscribed regular expression, or empty
	rebalanceTimeoutMillis int32            // the time allowed for revoking partitions
	assignor               *string          // the requested server-side assignor, or nil
	classic                *classicMetadata // nil unless the member uses the classic protocol

	progress // the ConsumerProgress record; its epoch is at most the group's targetEpoch

	hasMetadataRecord, hasAssignmentRecord bool // whether ConsumerMember and ConsumerProgress have a value

	subscription *subscription // the group's entry for topicNames and regex
}

// classicMetadata holds the fields that only a member of the classic protocol has.
type classicMetadata struct {
	sessionTimeoutMillis int32 // the session timeout
	protocols            []kmsg.JoinGroupRequestProtocol
}

// subscription is shared by all members with the same topic names and regular expression.
type subscription struct {
	names       []string // sorted
	regex       string
	memberCount int // the reference count
}

func newGroup(gs *Groups, id string) *group {
	g := &group{
		Base:              shard.Base{Shard: gs.shard, ID: id},
		groups:            gs,
		targetAssignments: map[string]assignor.Assignment{},
		resolvedRegexes:   map[string]*resolvedRegex{},
		membersByID:       map[string]*member{},
		staticMemberIDs:   map[string]string{},
		owners:            map[partset.Partition]string{},
		subscriptions:     map[string]*subscription{},
		assignorVotes:     map[string]int{},
		regexCounts:       map[string]int{},
		topicsStale:       true,
	}
	g.Epochs = validate.Epochs{Group: g}
	g.sessions = session.NewTable[revocation](g, &g.Base, "partitions")
	return g
}

func (g *group) state() string {
	switch {
	case len(g.members) == 0:
		return shard.StateEmpty
	case g.epoch > g.targetEpoch:
		return "Assigning"
	}
	for _, m := range g.members {
		if !m.Reconciled(g.targetEpoch) {
			return "Reconciling"
		}
	}
	return "Stable"
}

func (m *member) instanceID() string {
	if m.instance == nil {
		return ""
	}
	return *m.instance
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
func (g *group) owner(p partset.Partition) string { return g.owners[p] }

// replaceMember replaces old with m, and updates the indexes. old is nil to add a member, and m
// is nil to remove one.
func (g *group) replaceMember(old, m *member) {
	// A Set is immutable, so if the copy shares both sets with old, owners needs no update.
	samePartitions := old != nil && m != nil && sameBackingSlice(old.Assigned, m.Assigned) && sameBackingSlice(old.Revoking, m.Revoking)
	if old != nil {
		g.unindexMetadata(old)
		if !samePartitions {
			g.clearOwner(old.Assigned)
			g.clearOwner(old.Revoking)
		}
	}
	id := cmp.Or(m, old).id
	if m != nil {
		g.indexMetadata(m)
		if !samePartitions {
			g.setOwner(m.Assigned, id)
			g.setOwner(m.Revoking, id)
		}
	}
	i, found := slices.BinarySearchFunc(g.members, id, func(m *member, id string) int { return cmp.Compare(m.id, id) })
	switch {
	case m == nil:
		g.members = slices.Delete(g.members, i, i+1)
		delete(g.membersByID, id)
		delete(g.sessions.ByMember, id)
	case found:
		g.members[i] = m
		g.membersByID[id] = m
	default:
		g.members = slices.Insert(g.members, i, m)
		g.membersByID[id] = m
	}
}

func sameBackingSlice(a, b partset.Set) bool {
	return len(a) == len(b) && (len(a) == 0 || &a[0] == &b[0])
}

func (g *group) setOwner(set partset.Set, id string) {
	set.Each(func(p partset.Partition) bool {
		g.owners[p] = id
		return true
	})
}

func (g *group) clearOwner(set partset.Set) {
	set.Each(func(p partset.Partition) bool {
		delete(g.owners, p)
		return true
	})
}

func (g *group) hasNoOtherOwner(set partset.Set, id string) bool {
	return set.Each(func(p partset.Partition) bool {
		owner := g.owners[p]
		return owner == "" || owner == id
	})
}

// indexMetadata adds the fields of m's ConsumerMember record to the group's indexes and counts, and points m at
// its shared subscription.
func (g *group) indexMetadata(m *member) {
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

func (g *group) unindexMetadata(m *member) {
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

// checkInvariants asserts that the group is consistent, above all that no partition has two
// owners.
func (g *group) checkInvariants() {
	owners := map[partset.Partition]string{}
	numClassic, regexSubscribers := 0, 0
	for i, m := range g.members {
		assert.That(g.membersByID[m.id] == m && (i == 0 || g.members[i-1].id < m.id), "group: members out of order")
		assert.That(m.Epoch <= g.targetEpoch || m.Epoch <= 0, "group: a member is ahead of the target assignment")
		assert.That(m.State == reconcile.Unrevoked || len(m.Revoking) == 0, "group: member state disagrees with its pending revocations")
		assert.That(m.subscription != nil && g.subscriptions[subscriptionKey(m.topicNames, m.regex)] == m.subscription,
			"group: subscription has no members")
		for _, set := range []partset.Set{m.Assigned, m.Revoking} {
			set.Each(func(p partset.Partition) bool {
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

// durationOverride returns a group's own value of a setting in milliseconds, or fallback.
func (g *group) durationOverride(name string, fallback time.Duration) time.Duration {
	if millis, ok := g.Shard.Image.GroupOverride(g.ID, name, g.Shard.Config.Broker); ok {
		return time.Duration(millis) * time.Millisecond
	}
	return fallback
}

func (m *member) identity() shard.Identity {
	return shard.Identity{Member: m.id, Client: m.clientID, Host: m.clientHost}
}
