package group

import (
	"cmp"
	"log/slog"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/group/assignor"
	"github.com/pawlbroker/pawl/broker/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
)

// memberUpdate computes the records for one heartbeat or JoinGroup of a member of a consumer group (KIP-848).
// The group's durable state changes only when those records are replayed, so the group keeps the old values
// throughout, and the update holds the new ones.
//
// The caller selects the member with setMember or replaceStaticMember, copies the request's fields to member,
// and calls generateRecords. That takes these steps, each of which appends records only if it changes something:
//
//   - It stores the member's metadata (a memberMetadataKey record).
//   - updateSubscription resolves regular expressions to topics (regexKey).
//   - bumpGroupEpoch increments the group epoch if a subscription or a subscribed topic has changed
//     (groupEpochKey).
//   - computeTarget runs the assignor if the group epoch has no target assignment yet (a targetAssignmentKey
//     record for each member, and targetEpochKey).
//   - reconcile moves the member's epoch and current assignment towards its target (currentAssignmentKey).
type memberUpdate struct {
	shard *Shard
	group *consumerGroup
	at    Moment
	out   *Out

	client *wire.RequestContext // of a ConsumerGroupHeartbeat, and otherwise nil

	oldMember *consumerMember // the member before the update, perhaps under another id; nil if it is new
	replaced  *consumerMember // the static member that the update replaces, or nil
	member    consumerMember  // the member after the update

	// resolvedRegexes overrides the group's entries. A nil value is a tombstoned expression.
	resolvedRegexes  map[string]*resolvedRegex
	groupEpoch       int32               // the group epoch after the update
	targetEpoch      int32               // the epoch of the target assignment after the update
	memberTarget     assignor.Assignment // the member's part of that assignment
	topics           *subscribedTopics   // cached by subscribedTopics
	rebalanceReason  string              // why the group epoch is incremented, if it is
	triggeringMember *consumerMember     // &member if the member caused that, and otherwise nil
}

func (g *consumerGroup) newMemberUpdate(at Moment, out *Out) *memberUpdate {
	return &memberUpdate{shard: g.shard, group: g, at: at, out: out, groupEpoch: g.epoch, targetEpoch: g.targetEpoch}
}

func (u *memberUpdate) appendRecord(r Record) { u.out.Records = append(u.out.Records, r) }

// setMember makes the update apply to m, or to a new member with the given id if m is nil.
func (u *memberUpdate) setMember(m *consumerMember, id string) {
	if m == nil {
		u.member = consumerMember{id: id, rebalanceTimeoutMillis: -1} // -1 means unset
		return
	}
	u.oldMember = m
	u.member = *m
}

// replaceStaticMember makes the update apply to a new member id, which inherits the current and
// target assignments of a static member.
func (u *memberUpdate) replaceStaticMember(old *consumerMember, id string) {
	u.oldMember, u.replaced = old, old
	u.member = *old
	u.member.id = id
	u.member.epoch, u.member.previousEpoch = 0, 0
	if id != old.id {
		u.group.tombstoneMember(old, u.out)
	}
	// generateRecords writes the member's other records, once the request has updated its metadata.
	u.appendRecord(consumerKey{targetAssignmentKey, u.group.id, id}.record(encodeTarget(u.group.targetAssignments[old.id])))
}

// tombstoneMember appends the tombstones of a member.
func (g *consumerGroup) tombstoneMember(m *consumerMember, out *Out) {
	out.Records = append(out.Records, consumerKey{currentAssignmentKey, g.id, m.id}.tombstone(),
		consumerKey{targetAssignmentKey, g.id, m.id}.tombstone(), consumerKey{memberMetadataKey, g.id, m.id}.tombstone())
}

// generateRecords appends the update's records. If ownedKnown is set, owned lists the partitions that the member
// reports. Otherwise the member may still own any partition that it has been given.
func (u *memberUpdate) generateRecords(owned []kmsg.ConsumerGroupHeartbeatRequestTopic, ownedKnown bool) error {
	g := u.group
	if u.replaced != nil || u.oldMember == nil || !u.member.sameMetadata(u.oldMember) {
		u.appendRecord(consumerKey{memberMetadataKey, g.id, u.member.id}.record(u.member.encodeMetadata()))
	}
	needsNewEpoch, err := u.updateSubscription()
	if err != nil {
		return err
	}
	// A new group, at epoch 0, always advances. If the topics merely may have changed (topicsStale), the
	// epoch advances only if they have.
	force := needsNewEpoch || g.epoch == 0
	if force || g.topicsStale {
		u.bumpGroupEpoch(force)
	}
	if u.targetEpoch < u.groupEpoch {
		u.computeTarget()
	} else {
		u.memberTarget = g.targetAssignments[u.member.id]
		if u.replaced != nil {
			u.memberTarget = g.targetAssignments[u.replaced.id]
		}
	}
	// progress is the content of the member's currentAssignmentKey record.
	before := u.member.progress()
	u.reconcile(owned, ownedKnown)
	if u.replaced != nil || !u.member.progress().Equal(before) {
		u.appendRecord(consumerKey{currentAssignmentKey, g.id, u.member.id}.record(u.member.encodeCurrentAssignment()))
	}
	return nil
}

// sameMetadata reports whether two members have the same memberMetadataKey record.
func (m *consumerMember) sameMetadata(other *consumerMember) bool {
	return equalOptional(m.instance, other.instance) &&
		equalOptional(m.rack, other.rack) &&
		equalOptional(m.assignor, other.assignor) &&
		m.clientID == other.clientID &&
		m.clientHost == other.clientHost &&
		m.regex == other.regex &&
		m.rebalanceTimeoutMillis == other.rebalanceTimeoutMillis &&
		slices.Equal(m.topicNames, other.topicNames) &&
		m.classic.equal(other.classic)
}

func (c *classicMetadata) equal(other *classicMetadata) bool {
	if c == nil || other == nil {
		return c == other
	}
	return c.sessionTimeoutMillis == other.sessionTimeoutMillis && sameProtocols(c.protocols, other.protocols)
}

func equalOptional(a, b *string) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}

// addToRebalanceHistory adds an entry to the rebalance history if the update increments the group
// epoch. Call it only once the update can no longer fail.
func (u *memberUpdate) addToRebalanceHistory() {
	if u.groupEpoch > u.group.epoch {
		u.group.addToRebalanceHistory(u.rebalanceReason, nil, u.triggeringMember, u.at)
	}
}

// addToRebalanceHistory adds an entry to the rebalance history. m is the member that caused the
// rebalance, or nil. The entry's Reason is the coordinator's, and Said is the reason that the client gave.
func (g *consumerGroup) addToRebalanceHistory(reason string, clientReason *string, m *consumerMember, at Moment) {
	r := wire.Rebalance{At: int64(at.Time()), Generation: g.epoch, Reason: reason, Said: truncateReason(clientReason)}
	if m != nil {
		r.Member, r.Client, r.Host = strings.Clone(m.id), strings.Clone(m.clientID), strings.Clone(m.clientHost)
	}
	g.rebalances = appendRebalance(g.rebalances, r)
}

// updateSubscription resolves or tombstones regular expressions as the member's subscription
// requires. It reports whether the group needs a new target assignment, because a subscription,
// the preferred assignor or the topics of an expression changed.
func (u *memberUpdate) updateSubscription() (needsNewEpoch bool, err error) {
	var oldTopics []string
	var oldRegex string
	if u.oldMember != nil {
		oldTopics, oldRegex = u.oldMember.topicNames, u.oldMember.regex
	}
	needsNewEpoch = !slices.Equal(oldTopics, u.member.topicNames)
	if oldRegex != u.member.regex {
		needsNewEpoch = true
		// Tombstone the old expression if this member was its only subscriber.
		if oldRegex != "" && u.group.regexCounts[oldRegex] == 1 {
			u.writeRegexRecord(oldRegex, nil)
		}
		if u.member.regex != "" && u.group.resolvedRegexes[u.member.regex] == nil {
			if err := u.resolveRegex(u.member.regex); err != nil {
				return false, err
			}
		}
	}
	if displaced := u.group.membersByID[u.member.id]; displaced != nil && displaced != u.oldMember {
		// A static member has returned with a member id that belongs to another member. The update overwrites
		// that member, whose subscription therefore ends.
		needsNewEpoch = true
		u.releaseRegex(displaced)
	}
	switch {
	case u.oldMember == nil:
		u.rebalanceReason = "member joined"
		u.triggeringMember = &u.member
	case needsNewEpoch:
		u.rebalanceReason = "member changed its subscription"
		u.triggeringMember = &u.member
	}
	if u.preferredAssignor() != u.group.preferredAssignor() {
		needsNewEpoch = true
		u.rebalanceReason = cmp.Or(u.rebalanceReason, "preferred assignor changed")
	}
	if changed := u.refreshRegexes(); changed {
		needsNewEpoch = true
		u.rebalanceReason = cmp.Or(u.rebalanceReason, "topics matching a subscribed regex changed")
	}
	return needsNewEpoch, nil
}

// bumpGroupEpoch increments the group epoch if force is set or the subscribed topics have changed, which it
// detects by the hash of their ids and partition counts. It also marks the group's topics as checked. That
// mark is transient state and takes effect at once, so a caller that discards the records must set
// topicsStale again.
func (u *memberUpdate) bumpGroupEpoch(force bool) {
	topics := u.subscribedTopics()
	hash := topics.hash()
	u.group.topicsStale = false
	u.group.partitionCounts = topics.partitionCounts()
	if !force && hash == u.group.topicsHash {
		return
	}
	if force || u.groupEpoch == u.targetEpoch { // otherwise the epoch has no target assignment yet, and can be reused
		assert.That(u.groupEpoch < math.MaxInt32, "group: group epoch overflow")
		u.groupEpoch++
		u.rebalanceReason = cmp.Or(u.rebalanceReason, "subscribed topic metadata changed")
	}
	u.appendRecord(consumerKey{kind: groupEpochKey, group: u.group.id}.record(groupEpochValue{u.groupEpoch, hash}.encode()))
}

// membersAfter returns the group's members after the update, sorted by id.
func (u *memberUpdate) membersAfter() []*consumerMember {
	members := make([]*consumerMember, 0, len(u.group.members)+1)
	inserted := false
	for _, m := range u.group.members {
		if !inserted && m.id >= u.member.id {
			members = append(members, &u.member)
			inserted = true
		}
		if m.id != u.member.id && m != u.replaced {
			members = append(members, m)
		}
	}
	if !inserted {
		members = append(members, &u.member)
	}
	return members
}

// computeTarget runs the assignor for the new group epoch, and appends a record for each member
// whose target changes.
func (u *memberUpdate) computeTarget() {
	g := u.group
	topics := u.subscribedTopics()
	name := u.preferredAssignor()
	group := assignor.Group{Topics: topics.topics, Members: make([]assignor.Member, len(topics.members))}
	for i, m := range topics.members {
		owned := g.targetAssignments[m.id]
		if m == &u.member && u.replaced != nil {
			owned = g.targetAssignments[u.replaced.id]
		}
		group.Members[i] = assignor.Member{ID: m.id, Instance: m.instanceID(), Topics: topics.byMember[i], Owned: owned}
	}
	for i, a := range assignor.Assign(name, group) {
		m := topics.members[i]
		// Write the member's target if it has changed or has no record yet. The replacement of a static
		// member has one, which replaceStaticMember appended.
		_, hasRecord := g.targetAssignments[m.id]
		isReplacement := m == &u.member && u.replaced != nil
		changed := !a.Equal(group.Members[i].Owned)
		if changed || (!hasRecord && !isReplacement) {
			u.appendRecord(consumerKey{targetAssignmentKey, g.id, m.id}.record(encodeTarget(a)))
		}
		if m == &u.member {
			u.memberTarget = a
		}
	}
	u.targetEpoch = u.groupEpoch
	u.appendRecord(consumerKey{kind: targetEpochKey, group: g.id}.record(encodeEpochValue(u.targetEpoch)))
	g.log(u.out, slog.LevelInfo, "rebalancing group", slog.Int("epoch", int(u.groupEpoch)), slog.Int("members", len(topics.members)),
		slog.String("assignor", name), slog.String("member", u.member.id))
}

// preferredAssignor returns the assignor that most members request after the update. The updated member's
// old request is subtracted from the group's counts, and its new one added.
func (u *memberUpdate) preferredAssignor() string {
	vote := func(m *consumerMember, name string) int {
		if m != nil && m.assignor != nil && *m.assignor == name {
			return 1
		}
		return 0
	}
	best, maxVotes := u.shard.defaultAssignor(), 0
	for _, name := range u.shard.cfg.ConsumerAssignors {
		votes := u.group.assignorVotes[name] - vote(u.oldMember, name) + vote(&u.member, name)
		if votes > maxVotes && assignor.Known(name) {
			best, maxVotes = name, votes
		}
	}
	return best
}

func (s *Shard) defaultAssignor() string {
	for _, name := range s.cfg.ConsumerAssignors {
		if assignor.Known(name) {
			return name
		}
	}
	return assignor.Uniform
}

// preferredAssignor returns the assignor that most members request. The order of
// group.consumer.assignors breaks ties, and decides if no member requests one.
func (g *consumerGroup) preferredAssignor() string {
	best, maxVotes := g.shard.defaultAssignor(), 0
	for _, name := range g.shard.cfg.ConsumerAssignors {
		if votes := g.assignorVotes[name]; votes > maxVotes && assignor.Known(name) {
			best, maxVotes = name, votes
		}
	}
	return best
}

// reconcile moves the member as close to its target assignment as is safe.
func (u *memberUpdate) reconcile(owned []kmsg.ConsumerGroupHeartbeatRequestTopic, ownedKnown bool) {
	if u.member.progress().Reconciled(u.targetEpoch) {
		return
	}
	target := partitionTarget{
		epoch: u.targetEpoch, partitions: u.memberTarget, owned: owned, ownedKnown: ownedKnown,
		subscribes: u.subscribes, owner: u.group.owner,
	}
	before := u.member.progress()
	u.member.setProgress(before.Advance(&target))
	u.member.assigned.each(func(p partition) bool {
		owner := u.group.owner(p)
		assert.That(owner == "" || owner == u.member.id || owner == u.previousMemberID(), "group: a partition is given to a second member")
		return true
	})
	if assert.Slow && u.member.state != reconcile.Stable {
		assert.That(u.member.epoch >= before.Epoch, "group: member epoch decreased")
	}
}

// previousMemberID returns the id under which the member owned partitions before the update.
func (u *memberUpdate) previousMemberID() string {
	if u.replaced == nil {
		return u.member.id
	}
	return u.replaced.id
}

// subscribes reports whether a topic exists and the member subscribes to it.
func (u *memberUpdate) subscribes(id metadata.TopicID) bool {
	topic, ok := u.shard.image.LiveTopicByID(id)
	if !ok {
		return false
	}
	if _, byName := slices.BinarySearch(u.member.topicNames, topic.Name); byName {
		return true
	}
	if u.member.regex == "" {
		return false
	}
	resolved := u.lookupRegex(u.member.regex)
	if resolved == nil {
		return false
	}
	_, byRegex := slices.BinarySearch(resolved.topics, topic.Name)
	return byRegex
}

// subscribedTopics lists the existing topics that the members subscribe to.
type subscribedTopics struct {
	topics   []assignor.Topic  // sorted by id
	members  []*consumerMember // sorted by id
	byMember [][]int32         // for each of members, ascending indexes into topics
}

// subscribedTopics returns the subscribed topics after the update, and caches them. It costs
// O(members), plus the topic lookups of each distinct subscription.
func (u *memberUpdate) subscribedTopics() *subscribedTopics {
	if u.topics != nil {
		return u.topics
	}
	result := &subscribedTopics{members: u.membersAfter()}
	lists, listOfMember := u.topicsBySubscription(result.members)

	// Merge the lists into one sorted list.
	var union []*metadata.Topic
	for _, topics := range lists {
		union = append(union, topics...)
	}
	byID := func(a, b *metadata.Topic) int { return compareTopics(a.ID, b.ID) }
	slices.SortStableFunc(union, byID)
	union = slices.CompactFunc(union, func(a, b *metadata.Topic) bool { return a.ID == b.ID })
	result.topics = make([]assignor.Topic, len(union))
	for i, topic := range union {
		result.topics[i] = assignor.Topic{ID: topic.ID, Partitions: topic.Partitions}
	}

	// Express each subscription as indexes into that list. Its members share the slice.
	indexes := make([][]int32, len(lists))
	for n, topics := range lists {
		for _, topic := range topics {
			i, _ := slices.BinarySearchFunc(union, topic, byID)
			indexes[n] = append(indexes[n], int32(i))
		}
		slices.Sort(indexes[n])
		indexes[n] = slices.Compact(indexes[n])
	}
	result.byMember = make([][]int32, len(result.members))
	for i, n := range listOfMember {
		result.byMember[i] = indexes[n]
	}
	u.topics = result
	return result
}

// topicsBySubscription looks up the topics of each distinct subscription once, because many members share
// one. The topics of members[i] are lists[listOfMember[i]].
func (u *memberUpdate) topicsBySubscription(members []*consumerMember) (lists [][]*metadata.Topic, listOfMember []int) {
	listOfMember = make([]int, len(members))
	// Both maps hold positions in lists. byPointer saves building a key for each member. It is not used for
	// the updated member, whose pointer is still that of its old subscription.
	byKey := map[string]int{}
	byPointer := map[*subscription]int{}
	for i, m := range members {
		isUpdated := m == &u.member
		if n, ok := byPointer[m.subscription]; ok && !isUpdated {
			listOfMember[i] = n
			continue
		}
		key := subscriptionKey(m.topicNames, m.regex)
		n, ok := byKey[key]
		if !ok {
			n = len(lists)
			byKey[key] = n
			lists = append(lists, u.topicsOf(m))
		}
		if !isUpdated {
			byPointer[m.subscription] = n
		}
		listOfMember[i] = n
	}
	return lists, listOfMember
}

// topicsOf returns the existing topics that m subscribes to. It may list a topic twice.
func (u *memberUpdate) topicsOf(m *consumerMember) (topics []*metadata.Topic) {
	addExisting := func(names []string) {
		for _, name := range names {
			if topic, ok := u.shard.image.Topic(name); ok {
				topics = append(topics, topic)
			}
		}
	}
	addExisting(m.topicNames)
	if m.regex != "" {
		if resolved := u.lookupRegex(m.regex); resolved != nil {
			addExisting(resolved.topics)
		}
	}
	return topics
}

// hash returns a hash of the topics' ids and partition counts. As in Kafka, it is 0 if there
// are no topics.
func (st *subscribedTopics) hash() int64 {
	if len(st.topics) == 0 {
		return 0
	}
	h := fnvOffsetBasis
	for _, topic := range st.topics {
		h = h.addString(string(topic.ID[:])).addInt(int64(topic.Partitions))
	}
	return int64(h)
}

func (st *subscribedTopics) partitionCounts() map[metadata.TopicID]int32 {
	counts := make(map[metadata.TopicID]int32, len(st.topics))
	for _, topic := range st.topics {
		counts[topic.ID] = topic.Partitions
	}
	return counts
}

// batchBytes returns an upper bound on the size of a batch that holds the records.
func batchBytes(records []Record) (size int) {
	for _, r := range records {
		size += r.maxSizeAsBatch()
	}
	return size
}

// fitsBatch reports whether records fit in one batch.
func (s *Shard) fitsBatch(records []Record) bool { return batchBytes(records) <= s.maxBatchBytes() }
