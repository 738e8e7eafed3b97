package group

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// consumerIDs are the groups of KIP-848, in order.
func (s *Shard) consumerIDs() []string { return slices.Sorted(maps.Keys(s.consumer)) }

// Kinds of members, by Kafka's numbers.
const (
	describesClassic  = 0
	describesConsumer = 1
)

func init() {
	register((*Shard).consumerGroupDescribe, coordination.Routing[*kmsg.ConsumerGroupDescribeRequest, *kmsg.ConsumerGroupDescribeResponse]{
		Key: func(r *kmsg.ConsumerGroupDescribeRequest) (string, error) { return nonEmpty(r.Groups[0]) },
		Split: func(r *kmsg.ConsumerGroupDescribeRequest) []*kmsg.ConsumerGroupDescribeRequest {
			return coordination.SplitBy(r, func(r *kmsg.ConsumerGroupDescribeRequest) *[]string { return &r.Groups })
		},
		Merge: func(whole, part *kmsg.ConsumerGroupDescribeResponse) {
			whole.Groups = append(whole.Groups, part.Groups...)
		},
	})
}

func (s *Shard) consumerGroupDescribe(c wire.Caller, _ *wire.Request, body *kmsg.ConsumerGroupDescribeRequest, at Moment, out *Out) {
	resp := kmsg.NewPtrConsumerGroupDescribeResponse()
	resp.Version = body.Version
	resp.Groups = make([]kmsg.ConsumerGroupDescribeResponseGroup, len(body.Groups))
	for i, id := range body.Groups {
		d := kmsg.NewConsumerGroupDescribeResponseGroup()
		d.Group = id
		if err := s.describeConsumer(id, &d); err != nil {
			d.ErrorCode, d.ErrorMessage = wire.Code(err), wire.Message(err)
		} else if body.IncludeAuthorizedOperations {
			d.AuthorizedOperations = groupOperations
		}
		resp.Groups[i] = d
	}
	out.reply(c, resp)
}

func (s *Shard) describeConsumer(id string, d *kmsg.ConsumerGroupDescribeResponseGroup) error {
	if id == "" {
		return wire.ErrInvalidGroupID
	}
	if !s.cfg.ConsumerAllowed {
		return wire.ErrUnsupportedVersion
	}
	g := s.consumer[id]
	if g == nil {
		return fmt.Errorf("%w: consumer group %q", wire.ErrGroupNotFound, id)
	}
	d.State, d.Epoch, d.AssignmentEpoch, d.AssignorName = g.state(), g.epoch, g.target, s.preferred(g)
	if !g.hasMembers() {
		d.AssignmentEpoch = g.epoch // there is nothing to assign
	}
	wire.PutRebalances(&d.UnknownTags, g.rebalances)
	d.Members = make([]kmsg.ConsumerGroupDescribeResponseGroupMember, len(g.members))
	for i, m := range g.members {
		d.Members[i] = s.describeMember(g, m)
	}
	return nil
}

func (s *Shard) describeMember(g *consumer, m *member) kmsg.ConsumerGroupDescribeResponseGroupMember {
	d := kmsg.NewConsumerGroupDescribeResponseGroupMember()
	d.MemberID, d.InstanceID, d.RackID, d.MemberEpoch = m.id, m.instance, m.rack, m.epoch
	d.ClientID, d.ClientHost, d.SubscribedTopics = m.client, m.host, m.names
	d.SubscribedTopicRegex = &m.regex
	for _, t := range m.assigned.merged(m.revoking) { // the member owns a partition until it has revoked it
		s.describePartitions(t.topic, t.partitions, &d.Assignment)
	}
	for _, t := range g.targets[m.id] {
		s.describePartitions(t.Topic, t.Partitions, &d.TargetAssignment)
	}
	d.MemberType = describesConsumer
	if m.classic != nil {
		d.MemberType = describesClassic
	}
	return d
}

func (s *Shard) describePartitions(id metadata.TopicID, partitions []int32, a *kmsg.Assignment) {
	topic, ok := s.image.TopicByID(id)
	if !ok {
		return
	}
	t := kmsg.NewAssignmentTopicPartition()
	t.TopicID, t.Topic, t.Partitions = id, topic.Name, partitions
	a.TopicPartitions = append(a.TopicPartitions, t)
}

// mayCommitConsumer reports why a member of a group of KIP-848 may not commit offsets, as
// far as that is the same for all partitions: an epoch of before may do for some of them,
// see mayCommitOlder.
func (s *Shard) mayCommitConsumer(group, member string, epoch int32, at Moment) error {
	g := s.consumer[group]
	switch {
	case epoch < 0 && (g == nil || !g.hasMembers()):
		return nil
	case g == nil:
		return wire.ErrGroupNotFound
	}
	m := g.byID[member]
	switch {
	case m == nil:
		return fmt.Errorf("%w: %s", wire.ErrUnknownMember, member)
	case epoch == m.epoch:
		return nil
	case m.classic != nil:
		return wire.ErrIllegalGeneration
	}
	return fmt.Errorf("%w: got %d, current member epoch is %d", wire.ErrStaleMemberEpoch, epoch, m.epoch)
}

// isOlderEpoch reports whether a member of a consumer group has a later epoch than it claims.
func (s *Shard) isOlderEpoch(group, member string, epoch int32) bool {
	g := s.consumer[group]
	return g != nil && g.byID[member] != nil && epoch < g.byID[member].epoch
}

// mayCommitOlder reports whether a member may commit the offset of a partition although the
// member is at a later epoch than it says: it has had the partition all the time.
//
// Source: KIP-1251.
func (s *Shard) mayCommitOlder(group, member string, epoch int32, topic metadata.TopicID, index int32) bool {
	if !s.isOlderEpoch(group, member, epoch) {
		return false
	}
	m := s.consumer[group].byID[member]
	since, ok := m.assigned.epochOf(topic, index)
	if !ok {
		since, ok = m.revoking.epochOf(topic, index)
	}
	return ok && since <= epoch
}

// emptyConsumers is when groups are looked for that nobody is in and that have committed
// nothing.
type emptyConsumers struct{}

func (emptyConsumers) due(s *Shard, at Moment, out *Out) {
	if s.postponed(emptyConsumers{}, at) {
		return
	}
	wait := s.lookForEmpty()
	for _, id := range s.consumerIDs() {
		if g := s.consumer[id]; !g.exists || g.hasMembers() || s.hasOffsets(id) {
			continue
		}
		if len(out.Records) > muchAtOnce || batchBytes(out.Records) > s.cfg.MaxRecordBytes/2 {
			wait = time.Second
			break
		}
		s.forgetConsumer(id, out)
	}
	s.timer.Add(at.Now.Add(wait), emptyConsumers{})
}
