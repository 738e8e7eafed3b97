package group

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// consumerGroups holds a shard's consumer groups (KIP-848) by id. This file implements groupType for it
// and anyGroup for a consumer group, the interfaces through which code for all group types reaches them.
type consumerGroups map[string]*consumerGroup

func (t *consumerGroups) lookup(id string) anyGroup {
	if g := (*t)[id]; g != nil {
		return g
	}
	return nil
}

func (t *consumerGroups) appendIDs(ids []string) []string { return appendKeys(ids, *t) }

func (t *consumerGroups) shrink() { *t = copyToFit(*t) }

// addToHash adds the groups' durable state to the hash h. g.exists says that a record of g has been replayed.
func (t *consumerGroups) addToHash(h fnvHash) fnvHash {
	groups := fnvOffsetBasis
	for _, id := range slices.Sorted(maps.Keys(*t)) {
		if g := (*t)[id]; g.exists {
			groups = g.addToHash(groups.addString(id))
		}
	}
	return h.addInt(int64(groups))
}

func (t *consumerGroups) imageChanged(s *Shard, oldImage metadata.Image, delta metadata.Delta, _ Moment, _ *Out) {
	if s.image.ACLs() != oldImage.ACLs() {
		t.aclsChanged()
	}
	t.topicsChanged(s.image, delta)
}

// topicsChanged marks the consumer groups that a metadata change may affect, so that each recomputes what is
// necessary at its next heartbeat. topicsStale means that the subscribed topics or their partition counts may
// have changed, and regexesStale that a regular expression may match different topics.
func (t *consumerGroups) topicsChanged(image metadata.Image, delta metadata.Delta) {
	createdOrDeleted := len(delta.Created)+len(delta.Deleted)+len(delta.Renamed) > 0
	// changed has the topics with a new or changed partition. It may list a topic more than once.
	var changed []metadata.TopicID
	for _, p := range delta.Partitions {
		if n := len(changed); n == 0 || changed[n-1] != p.Topic {
			changed = append(changed, p.Topic)
		}
	}
	for _, topic := range delta.Renamed {
		changed = append(changed, topic.ID)
	}
	if !createdOrDeleted && len(changed) == 0 {
		return
	}
	for _, g := range *t { //pawl:unordered each entry is updated independently
		if createdOrDeleted {
			g.regexesStale = true
		}
		// A created or deleted topic marks a group without a closer look, because a needless check is cheap.
		// It is not cheap for members of the classic protocol, which must rejoin for it. A group with such
		// members is therefore marked only if it has a regular expression, or one of its subscribed topics is
		// affected.
		if createdOrDeleted && (g.numClassicMembers == 0 || len(g.regexCounts) > 0 || g.subscribedTopicsChanged(changed)) {
			g.topicsStale = true
			continue
		}
		// Otherwise only a change in the partition count of a subscribed topic matters. partitionCounts has
		// the counts as of the group's last check.
		for _, id := range changed {
			if n, counted := g.partitionCounts[id]; counted && !g.topicsStale {
				topic, ok := image.LiveTopicByID(id)
				g.topicsStale = !ok || topic.Partitions != n
			}
		}
	}
}

// subscribedTopicsChanged reports whether a topic that the group knew at its last check (partitionCounts)
// was deleted, or one of the changed topics is subscribed to and was not known then.
func (g *consumerGroup) subscribedTopicsChanged(changed []metadata.TopicID) bool {
	for id := range g.partitionCounts { //pawl:unordered any deleted topic suffices
		if _, ok := g.shard.image.LiveTopicByID(id); !ok {
			return true
		}
	}
	return slices.ContainsFunc(changed, func(id metadata.TopicID) bool {
		_, counted := g.partitionCounts[id]
		t, exists := g.shard.image.LiveTopicByID(id)
		return !counted && exists && g.subscribes(t.Name)
	})
}

// emptyGroupCheck is the periodic timer that deletes consumer and streams groups without members
// and offsets.
type emptyGroupCheck struct{}

func (emptyGroupCheck) fire(s *Shard, at Moment, out *Out) {
	// Nothing may expire while the cluster has not confirmed this node's wall time.
	if s.postponeIfClockUnverified(emptyGroupCheck{}, at) {
		return
	}
	wait := s.emptyCheckInterval()
	ids := s.streams.appendIDs(s.consumer.appendIDs(nil))
	slices.Sort(ids)
	for _, id := range ids {
		g := s.lookup(id)
		if g.hasMembers() || s.hasOffsets(id) {
			continue
		}
		// Leave room in the batch for the records of other timers, and continue in a second.
		if len(out.Records) > maxExpiryRecords || batchBytes(out.Records) > s.cfg.MaxRecordBytes/2 {
			wait = time.Second
			break
		}
		g.tombstone(out)
	}
	s.timers.Add(at.Now.Add(wait), emptyGroupCheck{})
}

func (g *consumerGroup) summary() groupSummary {
	return groupSummary{
		typeName: typeConsumer, state: g.state(), protocolType: consumerProtocolType,
		members: len(g.members), epoch: g.epoch, rebalances: g.rebalances,
	}
}

func (g *consumerGroup) hasMembers() bool { return len(g.members) > 0 }

func (g *consumerGroup) usesConsumerProtocol() bool { return true }

// subscribes reports whether a member subscribes to a topic.
func (g *consumerGroup) subscribes(topic string) bool {
	for _, sub := range g.subscriptions { //pawl:unordered any match suffices
		if _, ok := slices.BinarySearch(sub.names, topic); ok {
			return true
		}
		if resolved := g.resolvedRegexes[sub.regex]; resolved != nil {
			if _, ok := slices.BinarySearch(resolved.topics, topic); ok {
				return true
			}
		}
	}
	return false
}

// validateCommit requires version 9, the first with member epochs, from a member of the
// consumer protocol.
func (g *consumerGroup) validateCommit(req *kmsg.OffsetCommitRequest, _ Moment) error {
	if req.Version < 9 && g.isConsumerMember(req.MemberID) {
		return wire.ErrOldCommit
	}
	return g.validateMemberEpoch(req.MemberID, req.Generation)
}

func (g *consumerGroup) validateTxnCommit(req *kmsg.OffsetCommitRequest, _ Moment) error {
	return g.validateMemberEpoch(req.MemberID, req.Generation)
}

func (g *consumerGroup) validateFetch(memberID *string, epoch int32) error {
	switch {
	case memberID == nil && epoch < 0:
		return nil // an administrator
	case memberID == nil || !g.hasMembers():
		return wire.ErrUnknownMember
	}
	return g.validateMemberEpoch(*memberID, epoch)
}

// validateMemberEpoch requires a member's current epoch, or no epoch (a negative one) if the group is empty.
//
// For a commit, the rejection of an older epoch is not final. Shard.buildCommitRecords overrides it, using staleMember
// and ownedSince, if the member has owned all the commit's partitions since that epoch (KIP-1251).
func (g *consumerGroup) validateMemberEpoch(memberID string, epoch int32) error {
	if epoch < 0 && !g.hasMembers() {
		return nil
	}
	m := g.membersByID[memberID]
	switch {
	case m == nil:
		return fmt.Errorf("%w: %s", wire.ErrUnknownMember, memberID)
	case epoch == m.epoch:
		return nil
	case m.classic != nil:
		return wire.ErrIllegalGeneration
	}
	return fmt.Errorf("%w: got %d, current member epoch is %d", wire.ErrStaleMemberEpoch, epoch, m.epoch)
}

// staleMember returns the member of a consumer group if its epoch is later than the one
// that it claims, and otherwise nil.
func (t *consumerGroups) staleMember(group, id string, claimed int32) *consumerMember {
	if g := (*t)[group]; g != nil {
		if m := g.membersByID[id]; m != nil && claimed < m.epoch {
			return m
		}
	}
	return nil
}

// ownedSince reports whether m has owned a partition continuously since an epoch. It may
// then commit the partition's offset with that epoch.
//
// Source: KIP-1251.
func (m *consumerMember) ownedSince(epoch int32, topic metadata.TopicID, index int32) bool {
	since, ok := m.assigned.epochOf(topic, index)
	if !ok {
		since, ok = m.revoking.epochOf(topic, index)
	}
	return ok && since <= epoch
}
