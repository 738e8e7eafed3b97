package group

import (
	"cmp"
	"log/slog"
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
// The group's durable state changes only when those records are replayed, so g keeps the old values
// throughout, and the update holds the new ones.
//
// The caller selects the member with setMember or replaceStaticMember, copies the request's fields to m, and
// calls run. run takes these steps, each of which appends records only if it changes something:
//
//   - It stores the member's metadata (a memberKey record).
//   - updateSubscription resolves regular expressions to topics (regexKey).
//   - bumpGroupEpoch increments the group epoch if a subscription or a subscribed topic has changed
//     (groupKey).
//   - computeTarget runs the assignor if the group epoch has no target assignment yet (a targetMemberKey
//     record for each member, and targetEpochKey).
//   - reconcile moves the member's epoch and current assignment towards its target (currentKey).
type memberUpdate struct {
	s   *Shard
	g   *consumer
	at  Moment
	out *Out

	client *wire.RequestContext // of a ConsumerGroupHeartbeat, and otherwise nil

	before   *member // the member before the update, perhaps under another id; nil if it is new
	replaced *member // the static member that the update replaces, or nil
	m        member  // the member after the update

	// resolvedRegexes overrides the group's entries. A nil value is a tombstoned expression.
	resolvedRegexes map[string]*resolvedRegex
	epoch           int32               // the group epoch after the update
	targetEpoch     int32               // the epoch of the target assignment after the update
	memberTarget    assignor.Assignment // m's part of that assignment
	topics          *subscribedTopics   // cached by subscribedTopics
	reason          string              // why the group epoch is incremented, if it is
	cause           *member             // &m if the member caused that, and otherwise nil
}

func (g *consumer) newMemberUpdate(at Moment, out *Out) *memberUpdate {
	return &memberUpdate{s: g.shard, g: g, at: at, out: out, epoch: g.epoch, targetEpoch: g.targetEpoch}
}

func (u *memberUpdate) appendRecord(r Record) { u.out.Records = append(u.out.Records, r) }

// setMember makes the update apply to m, or to a new member with the given id if m is nil.
func (u *memberUpdate) setMember(m *member, id string) {
	if m == nil {
		u.m = member{id: id, rebalanceMillis: -1} // -1 means unset
		return
	}
	u.before, u.m = m, *m
}

// replaceStaticMember makes the update apply to a new member id, which inherits the current and
// target assignments of a static member.
func (u *memberUpdate) replaceStaticMember(old *member, id string) {
	u.before, u.replaced = old, old
	u.m = *old
	u.m.id, u.m.epoch, u.m.previousEpoch = id, 0, 0
	if id != old.id {
		u.g.tombstoneMember(old, u.out)
	}
	// run writes the member's other records, once the request has updated its metadata.
	u.appendRecord(consumerKey{targetMemberKey, u.g.id, id}.record(encodeTarget(u.g.targets[old.id])))
}

// tombstoneMember appends the tombstones of a member.
func (g *consumer) tombstoneMember(m *member, out *Out) {
	out.Records = append(out.Records, consumerKey{currentKey, g.id, m.id}.tombstone(),
		consumerKey{targetMemberKey, g.id, m.id}.tombstone(), consumerKey{memberKey, g.id, m.id}.tombstone())
}

// run appends the update's records. If ownedKnown is set, owned lists the partitions that the member reports.
// Otherwise the member may still own any partition that it has been given.
func (u *memberUpdate) run(owned []kmsg.ConsumerGroupHeartbeatRequestTopic, ownedKnown bool) error {
	g := u.g
	if u.replaced != nil || u.before == nil || !u.m.sameMetadata(u.before) {
		u.appendRecord(consumerKey{memberKey, g.id, u.m.id}.record(u.m.encode()))
	}
	bump, err := u.updateSubscription()
	if err != nil {
		return err
	}
	// A new group, at epoch 0, always advances. If the topics merely may have changed (topicsStale), the
	// epoch advances only if they have.
	if bump || g.topicsStale || g.epoch == 0 {
		u.bumpGroupEpoch(bump || g.epoch == 0)
	}
	if u.targetEpoch < u.epoch {
		u.computeTarget()
	} else {
		u.memberTarget = g.targets[u.m.id]
		if u.replaced != nil {
			u.memberTarget = g.targets[u.replaced.id]
		}
	}
	// progress is the content of the member's currentKey record.
	before := u.m.progress()
	u.reconcile(owned, ownedKnown)
	if u.replaced != nil || !u.m.progress().Equal(before) {
		u.appendRecord(consumerKey{currentKey, g.id, u.m.id}.record(u.m.encodeCurrent()))
	}
	return nil
}

// sameMetadata reports whether two members have the same memberKey record.
func (m *member) sameMetadata(o *member) bool {
	return equalOptional(m.instance, o.instance) && equalOptional(m.rack, o.rack) && equalOptional(m.assignor, o.assignor) && m.client == o.client &&
		m.host == o.host && m.regex == o.regex && m.rebalanceMillis == o.rebalanceMillis && slices.Equal(m.topicNames, o.topicNames) && m.classic.same(o.classic)
}

func (c *classicMetadata) same(o *classicMetadata) bool {
	return c == o || c != nil && o != nil && c.sessionMillis == o.sessionMillis && sameProtocols(c.protocols, o.protocols)
}

func equalOptional(a, b *string) bool { return a == b || a != nil && b != nil && *a == *b }

// noteRebalance adds an entry to the rebalance history if the update increments the group
// epoch. Call it only once the update can no longer fail.
func (u *memberUpdate) noteRebalance() {
	if u.epoch > u.g.epoch {
		u.g.noteRebalance(u.reason, nil, u.cause, u.at)
	}
}

// noteRebalance adds an entry to the rebalance history. m is the member that caused the
// rebalance, or nil.
func (g *consumer) noteRebalance(reason string, clientReason *string, m *member, at Moment) {
	r := wire.Rebalance{At: int64(at.Time()), Generation: g.epoch, Reason: reason, Said: truncateReason(clientReason)}
	if m != nil {
		r.Member, r.Client, r.Host = strings.Clone(m.id), strings.Clone(m.client), strings.Clone(m.host)
	}
	g.rebalances = appendRebalance(g.rebalances, r)
}

// updateSubscription resolves or tombstones regular expressions as the member's subscription
// requires. It reports whether the group needs a new target assignment, because a subscription,
// the preferred assignor or the topics of an expression changed.
func (u *memberUpdate) updateSubscription() (bump bool, err error) {
	names, regex := []string(nil), ""
	if u.before != nil {
		names, regex = u.before.topicNames, u.before.regex
	}
	bump = !slices.Equal(names, u.m.topicNames)
	if regex != u.m.regex {
		bump = true
		// Tombstone the old expression if this member was its only subscriber.
		if regex != "" && u.g.regexCounts[regex] == 1 {
			u.setResolved(regex, nil)
		}
		if u.m.regex != "" && u.g.resolvedRegexes[u.m.regex] == nil {
			if err := u.resolveRegex(u.m.regex); err != nil {
				return false, err
			}
		}
	}
	if displaced := u.g.byID[u.m.id]; displaced != nil && displaced != u.before {
		// A static member has returned with a member id that belongs to another member. The update overwrites
		// that member, whose subscription therefore ends.
		bump = true
		u.releaseRegex(displaced)
	}
	switch {
	case u.before == nil:
		u.reason, u.cause = "member joined", &u.m
	case bump:
		u.reason, u.cause = "member changed its subscription", &u.m
	}
	if u.preferredAssignor() != u.g.preferredAssignor() {
		bump = true
		u.reason = cmp.Or(u.reason, "preferred assignor changed")
	}
	if u.refreshRegexes() {
		bump = true
		u.reason = cmp.Or(u.reason, "topics matching a subscribed regex changed")
	}
	return bump, nil
}

// bumpGroupEpoch increments the group epoch if force is set or the subscribed topics have changed, which it
// detects by the hash of their ids and partition counts. It also marks the group's topics as checked. That
// mark is transient state and takes effect at once, so a caller that discards the records must set
// topicsStale again.
func (u *memberUpdate) bumpGroupEpoch(force bool) {
	topics := u.subscribedTopics()
	hash := topics.hash()
	u.g.topicsStale, u.g.partitionCounts = false, topics.partitionCounts()
	if !force && hash == u.g.topicsHash {
		return
	}
	if force || u.epoch == u.targetEpoch { // otherwise the epoch has no target assignment yet, and can be reused
		assert.That(u.epoch < 1<<31-1, "group: group epoch overflow")
		u.epoch++
		u.reason = cmp.Or(u.reason, "subscribed topic metadata changed")
	}
	u.appendRecord(consumerKey{kind: groupKey, group: u.g.id}.record(groupValue{u.epoch, hash}.encode()))
}

// membersAfter returns the group's members after the update, sorted by id.
func (u *memberUpdate) membersAfter() []*member {
	all := make([]*member, 0, len(u.g.members)+1)
	placed := false
	for _, m := range u.g.members {
		if !placed && m.id >= u.m.id {
			all, placed = append(all, &u.m), true
		}
		if m.id != u.m.id && m != u.replaced {
			all = append(all, m)
		}
	}
	if !placed {
		all = append(all, &u.m)
	}
	return all
}

// computeTarget runs the assignor for the new group epoch, and appends a record for each member
// whose target changes.
func (u *memberUpdate) computeTarget() {
	g, topics := u.g, u.subscribedTopics()
	name := u.preferredAssignor()
	group := assignor.Group{Topics: topics.topics, Members: make([]assignor.Member, len(topics.members))}
	for i, m := range topics.members {
		owned := g.targets[m.id]
		if m == &u.m && u.replaced != nil {
			owned = g.targets[u.replaced.id]
		}
		group.Members[i] = assignor.Member{ID: m.id, Instance: m.instanceID(), Topics: topics.byMember[i], Owned: owned}
	}
	for i, a := range assignor.Assign(name, group) {
		m := topics.members[i]
		// Write the member's target if it has changed or has no record yet. The replacement of a static
		// member has one, which replaceStaticMember appended.
		had, known := group.Members[i].Owned, true
		if m != &u.m || u.replaced == nil {
			_, known = g.targets[m.id]
		}
		if !known || !a.Equal(had) {
			u.appendRecord(consumerKey{targetMemberKey, g.id, m.id}.record(encodeTarget(a)))
		}
		if m == &u.m {
			u.memberTarget = a
		}
	}
	u.targetEpoch = u.epoch
	u.appendRecord(consumerKey{kind: targetEpochKey, group: g.id}.record(encodeEpochValue(u.targetEpoch)))
	g.log(u.out, slog.LevelInfo, "rebalancing group", slog.Int("epoch", int(u.epoch)), slog.Int("members", len(topics.members)),
		slog.String("assignor", name), slog.String("member", u.m.id))
}

// preferredAssignor returns the assignor that most members request after the update. The updated member's
// old request is subtracted from the group's counts, and its new one added.
func (u *memberUpdate) preferredAssignor() string {
	vote := func(m *member, name string) int {
		if m != nil && m.assignor != nil && *m.assignor == name {
			return 1
		}
		return 0
	}
	best, maxVotes := u.s.defaultAssignor(), 0
	for _, name := range u.s.cfg.ConsumerAssignors {
		votes := u.g.assignorVotes[name] - vote(u.before, name) + vote(&u.m, name)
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
func (g *consumer) preferredAssignor() string {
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
	if u.m.progress().Reconciled(u.targetEpoch) {
		return
	}
	target := partitionTarget{
		epoch: u.targetEpoch, partitions: u.memberTarget, owned: owned, ownedKnown: ownedKnown,
		subscribes: u.subscribes, owner: u.g.owner,
	}
	before := u.m.progress()
	u.m.setProgress(before.Advance(&target))
	u.m.assigned.each(func(p partition) bool {
		owner := u.g.owner(p)
		assert.That(owner == "" || owner == u.m.id || owner == u.replacedID(), "group: a partition is given to a second member")
		return true
	})
	if assert.Slow && u.m.state != reconcile.Stable {
		assert.That(u.m.epoch >= before.Epoch, "group: member epoch decreased")
	}
}

// replacedID returns the id under which the member owned partitions before the update.
func (u *memberUpdate) replacedID() string {
	if u.replaced == nil {
		return u.m.id
	}
	return u.replaced.id
}

// subscribes reports whether a topic exists and the member subscribes to it.
func (u *memberUpdate) subscribes(id metadata.TopicID) bool {
	topic, ok := u.s.image.TopicByID(id)
	if !ok {
		return false
	}
	if _, ok = slices.BinarySearch(u.m.topicNames, topic.Name); ok || u.m.regex == "" {
		return ok
	}
	if resolved := u.resolved(u.m.regex); resolved != nil {
		_, ok = slices.BinarySearch(resolved.topics, topic.Name)
	}
	return ok
}

// subscribedTopics lists the existing topics that the members subscribe to.
type subscribedTopics struct {
	topics   []assignor.Topic // sorted by id
	members  []*member        // sorted by id
	byMember [][]int32        // for each of members, ascending indexes into topics
}

// subscribedTopics returns the subscribed topics after the update, and caches them. It costs
// O(members), plus the topic lookups of each distinct subscription.
func (u *memberUpdate) subscribedTopics() *subscribedTopics {
	if u.topics != nil {
		return u.topics
	}
	all := &subscribedTopics{members: u.membersAfter()}
	index := map[string]int{} // positions in found, by subscriptionKey
	// Many members share a subscription, so first look up the topics of each distinct subscription once.
	// found has those lists of topics, and which[i] is the position in found of member i's list. known maps
	// the members' shared subscription pointers to the same positions, which saves building a key for each
	// member. It is not used for u.m, whose pointer is still that of its old subscription.
	which := make([]int, len(all.members))
	known := map[*subscription]int{}
	var found [][]*metadata.Topic
	for i, m := range all.members {
		n, ok := 0, false
		if m != &u.m {
			n, ok = known[m.subscription]
		}
		if !ok {
			key := subscriptionKey(m.topicNames, m.regex)
			if n, ok = index[key]; !ok {
				n = len(found)
				index[key], found = n, append(found, u.topicsOf(m))
			}
			if m != &u.m {
				known[m.subscription] = n
			}
		}
		which[i] = n
	}
	// Then merge them into one sorted list.
	var union []*metadata.Topic
	for _, topics := range found {
		union = append(union, topics...)
	}
	byID := func(a, b *metadata.Topic) int { return compareTopics(a.ID, b.ID) }
	slices.SortStableFunc(union, byID)
	union = slices.CompactFunc(union, func(a, b *metadata.Topic) bool { return a.ID == b.ID })
	all.topics = make([]assignor.Topic, len(union))
	for i, topic := range union {
		all.topics[i] = assignor.Topic{ID: topic.ID, Partitions: topic.Partitions}
	}
	// Finally, express each subscription as indexes into that list. Its members share the slice.
	indexes := make([][]int32, len(found))
	for n, topics := range found {
		for _, topic := range topics {
			i, _ := slices.BinarySearchFunc(union, topic, byID)
			indexes[n] = append(indexes[n], int32(i))
		}
		slices.Sort(indexes[n])
		indexes[n] = slices.Compact(indexes[n])
	}
	all.byMember = make([][]int32, len(all.members))
	for i, n := range which {
		all.byMember[i] = indexes[n]
	}
	u.topics = all
	return all
}

// topicsOf returns the existing topics that m subscribes to. It may list a topic twice.
func (u *memberUpdate) topicsOf(m *member) (topics []*metadata.Topic) {
	look := func(names []string) {
		for _, name := range names {
			if topic, ok := u.s.image.Topic(name); ok {
				topics = append(topics, topic)
			}
		}
	}
	look(m.topicNames)
	if m.regex != "" {
		if resolved := u.resolved(m.regex); resolved != nil {
			look(resolved.topics)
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
	// Start from the FNV-1a offset basis.
	h := fnv(14695981039346656037)
	for _, topic := range st.topics {
		h = h.str(string(topic.ID[:])).num(int64(topic.Partitions))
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
		size += r.bytesInBatch()
	}
	return size
}

// fitsBatch reports whether records fit in one batch.
func (s *Shard) fitsBatch(records []Record) bool { return batchBytes(records) <= s.maxBatchBytes() }
