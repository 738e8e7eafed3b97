package consumer

import (
	"cmp"
	"log/slog"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/assignor"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/classic"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
)

// memberUpdate computes the records for one heartbeat or JoinGroup of a member of a consumer group (KIP-848).
// The group's durable state changes only when those records are replayed, so the group keeps the old values
// throughout, and the update holds the new ones.
//
// The caller selects the member with setMember or replaceStaticMember, copies the request's fields to member,
// and calls generateRecords.
type memberUpdate struct {
	shard *shard.Shard
	group *group
	at    shard.EventTime
	out   *shard.Output

	client *wire.RequestContext // of a ConsumerGroupHeartbeat, and otherwise nil

	oldMember *member // the member before the update, perhaps under another id; nil if it is new
	replaced  *member // the static member that the update replaces, or nil
	member    member  // the member after the update

	// resolvedRegexes overrides the group's entries. A nil value is a tombstoned expression.
	resolvedRegexes map[string]*resolvedRegex
	groupEpoch      int32               // the group epoch after the update
	targetEpoch     int32               // the epoch of the target assignment after the update
	memberTarget    assignor.Assignment // the member's part of that assignment
	topics          *subscribedTopics   // cached by subscribedTopics
	rebalanceReason string              // why the group epoch is incremented, if it is
	causedBy        shard.Identity      // the member, if it caused that
}

func (g *group) newMemberUpdate(at shard.EventTime, out *shard.Output) *memberUpdate {
	g.noteImageChanges()
	return &memberUpdate{shard: g.Shard, group: g, at: at, out: out, groupEpoch: g.epoch, targetEpoch: g.targetEpoch}
}

// setMember makes the update apply to m, or to a new member with the given id if m is nil.
func (u *memberUpdate) setMember(m *member, id string) {
	if m == nil {
		u.member = member{id: id, rebalanceTimeoutMillis: -1} // -1 means unset
		return
	}
	u.oldMember = m
	u.member = *m
}

// replaceStaticMember makes the update apply to a new member id, which inherits the current and
// target assignments of a static member.
func (u *memberUpdate) replaceStaticMember(old *member, id string) {
	u.oldMember, u.replaced = old, old
	u.member = *old
	u.member.id = id
	u.member.Epoch, u.member.PreviousEpoch = 0, 0
	if id != old.id {
		u.group.tombstoneMember(old, u.out)
	}
	// generateRecords writes the member's other records, once the request has updated its metadata.
	u.group.Write(format.ConsumerTarget, id, partset.EncodeTarget(u.group.targetAssignments[old.id]), u.out)
}

// tombstoneMember appends the tombstones of a member.
func (g *group) tombstoneMember(m *member, out *shard.Output) {
	g.Write(format.ConsumerProgress, m.id, nil, out)
	g.Write(format.ConsumerTarget, m.id, nil, out)
	g.Write(format.ConsumerMember, m.id, nil, out)
}

// generateRecords appends the update's records. If ownedKnown is set, owned lists the partitions that the member
// reports. Otherwise the member may still own any partition that it has been given.
func (u *memberUpdate) generateRecords(owned []kmsg.ConsumerGroupHeartbeatRequestTopic, ownedKnown bool) error {
	g := u.group
	if u.replaced != nil || u.oldMember == nil || !u.member.sameMetadata(u.oldMember) {
		g.Write(format.ConsumerMember, u.member.id, u.member.encodeMetadata(), u.out)
	}
	needsNewEpoch, err := u.updateSubscription()
	if err != nil {
		return err
	}
	// A new group, at epoch 0, always advances. If the topics merely may have changed (topicsStale), the
	// epoch advances only if they have.
	force := needsNewEpoch || g.epoch == 0
	if needsNewEpoch && !g.hasEpochRecord {
		u.groupEpoch = 1 // as in Kafka, epoch 1 is that of a new group's empty assignment (KIP-1263)
	}
	if force || g.topicsStale {
		u.bumpGroupEpoch(force)
	}
	if u.targetEpoch < u.groupEpoch && u.mayAssign() {
		u.computeTarget()
	} else {
		u.memberTarget = g.targetAssignments[u.previousMemberID()]
	}
	before := u.member.progress
	u.reconcile(owned, ownedKnown)
	if u.replaced != nil || !u.member.progress.Equal(before) {
		g.Write(format.ConsumerProgress, u.member.id, u.member.encodeCurrentAssignment(), u.out)
	}
	return nil
}

// mayAssign reports whether the update may compute a target assignment. A lone member does not wait for its first
// partitions, and no member waits to lose a topic that it drops.
func (u *memberUpdate) mayAssign() bool {
	g := u.group
	target := g.targetAssignments[u.previousMemberID()]
	isAlone := len(g.members) == 0 || len(g.members) == 1 && u.oldMember != nil
	return isAlone && len(target) == 0 || u.dropsTopicOf(target) || !g.awaitsInterval(u.at)
}

// dropsTopicOf reports whether the update ends the member's subscription to a topic of target. Kafka revokes such a topic
// within the member's epoch, but that epoch would then still validate a late commit of its offsets.
func (u *memberUpdate) dropsTopicOf(target assignor.Assignment) bool {
	old := u.oldMember
	if old == nil || old.regex == u.member.regex && slices.Equal(old.topicNames, u.member.topicNames) {
		return false
	}
	return slices.ContainsFunc(target, func(t assignor.TopicPartitions) bool { return !u.subscribes(t.Topic) })
}

// awaitsInterval reports whether the group's last target assignment is too recent for another.
func (g *group) awaitsInterval(at shard.EventTime) bool {
	return at.Now < g.Pace.Due(&g.Base, "consumer.assignment.interval.ms")
}

func (m *member) sameMetadata(other *member) bool {
	return format.EqualOptional(m.instance, other.instance) &&
		format.EqualOptional(m.rack, other.rack) &&
		format.EqualOptional(m.assignor, other.assignor) &&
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
	return c.sessionTimeoutMillis == other.sessionTimeoutMillis && classic.SameProtocols(c.protocols, other.protocols)
}

// addToRebalanceHistory adds an entry to the rebalance history if the update increments the group
// epoch. Call it only once the update can no longer fail.
func (u *memberUpdate) addToRebalanceHistory() {
	if u.groupEpoch > u.group.epoch {
		u.group.AddRebalance(u.causedBy.Cause(u.rebalanceReason), u.group.epoch, u.at)
	}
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
		u.causedBy = u.member.identity()
	case needsNewEpoch:
		u.rebalanceReason = "member changed its subscription"
		u.causedBy = u.member.identity()
	}
	if u.group.preferredAssignor(u.oldMember, &u.member) != u.group.preferredAssignor(nil, nil) {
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
	hash := u.topicsHash()
	u.group.topicsStale = false
	if !force && hash == u.group.topicsHash {
		return
	}
	if force || u.groupEpoch == u.targetEpoch { // otherwise the epoch has no target assignment yet, and can be reused
		assert.That(u.groupEpoch < math.MaxInt32, "group: group epoch overflow")
		u.groupEpoch++
		u.rebalanceReason = cmp.Or(u.rebalanceReason, "subscribed topic metadata changed")
	}
	u.group.Write(format.ConsumerEpoch, "", groupEpochValue{u.groupEpoch, hash}.encode(), u.out)
}

// membersAfter returns the group's members after the update, sorted by id.
func (u *memberUpdate) membersAfter() []*member {
	members := make([]*member, 0, len(u.group.members)+1)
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
	name := u.group.preferredAssignor(u.oldMember, &u.member)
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
			g.Write(format.ConsumerTarget, m.id, partset.EncodeTarget(a), u.out)
		}
		if m == &u.member {
			u.memberTarget = a
		}
	}
	u.targetEpoch = u.groupEpoch
	g.Pace.Assigned(u.at)
	g.Write(format.ConsumerTargetEpoch, "", format.EncodeEpochValue(u.targetEpoch), u.out)
	g.Log(u.out, slog.LevelInfo, "rebalancing group", slog.Int("epoch", int(u.groupEpoch)), slog.Int("members", len(topics.members)),
		slog.String("assignor", name), slog.String("member", u.member.id))
}

// preferredAssignor returns the assignor that most members request once next has replaced old. Either may be nil.
// The order of group.consumer.assignors breaks ties, and decides if no member requests one.
func (g *group) preferredAssignor(old, next *member) string {
	vote := func(m *member, name string) int {
		if m != nil && m.assignor != nil && *m.assignor == name {
			return 1
		}
		return 0
	}
	best, maxVotes := assignor.Uniform, -1
	for _, name := range g.Shard.Config.ConsumerAssignors {
		votes := g.assignorVotes[name] - vote(old, name) + vote(next, name)
		if votes > maxVotes && assignor.Known(name) {
			best, maxVotes = name, votes
		}
	}
	return best
}

// reconcile moves the member as close to its target assignment as is safe.
func (u *memberUpdate) reconcile(owned []kmsg.ConsumerGroupHeartbeatRequestTopic, ownedKnown bool) {
	if u.member.Reconciled(u.targetEpoch) {
		return
	}
	target := partitionTarget{
		epoch: u.targetEpoch, partitions: u.memberTarget, owned: owned, ownedKnown: ownedKnown,
		subscribes: u.subscribes, owner: u.group.owner,
	}
	before := u.member.progress
	u.member.progress = before.Advance(&target)
	u.member.Assigned.Each(func(p partset.Partition) bool {
		owner := u.group.owner(p)
		assert.That(owner == "" || owner == u.member.id || owner == u.previousMemberID(), "group: a partition is given to a second member")
		return true
	})
	if assert.Slow && u.member.State != reconcile.Stable {
		assert.That(u.member.Epoch >= before.Epoch, "group: member epoch decreased")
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
	topic, ok := u.shard.Image.LiveTopicByID(id)
	return ok && (containsSorted(u.member.topicNames, topic.Name) || containsSorted(u.regexTopics(&u.member), topic.Name))
}
