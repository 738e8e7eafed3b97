package group

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file handles ConsumerGroupDescribe, which describes the groups of KIP-848.

// Values of MemberType in a ConsumerGroupDescribe response.
const (
	memberTypeClassic  = 0
	memberTypeConsumer = 1
)

func init() {
	register((*Shard).consumerGroupDescribe, coordination.Routing[*kmsg.ConsumerGroupDescribeRequest, *kmsg.ConsumerGroupDescribeResponse]{
		Key: func(r *kmsg.ConsumerGroupDescribeRequest) (string, error) { return requireGroupID(r.Groups[0]) },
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
		desc := kmsg.NewConsumerGroupDescribeResponseGroup()
		desc.Group = id
		if err := s.describeConsumer(id, &desc); err != nil {
			desc.ErrorCode, desc.ErrorMessage = wire.Code(err), wire.Message(err)
		} else if body.IncludeAuthorizedOperations {
			desc.AuthorizedOperations = groupOperations
		}
		resp.Groups[i] = desc
	}
	out.reply(c, resp)
}

func (s *Shard) describeConsumer(id string, desc *kmsg.ConsumerGroupDescribeResponseGroup) error {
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
	desc.State = g.state()
	desc.Epoch = g.epoch
	desc.AssignmentEpoch = g.targetEpoch
	desc.AssignorName = g.preferredAssignor()
	if !g.hasMembers() {
		desc.AssignmentEpoch = g.epoch // an empty group needs no target assignment
	}
	// pawl adds the recent rebalances and their causes to the response, as a tagged field.
	wire.PutRebalances(&desc.UnknownTags, g.rebalances)
	desc.Members = make([]kmsg.ConsumerGroupDescribeResponseGroupMember, len(g.members))
	for i, m := range g.members {
		desc.Members[i] = s.describeMember(g, m)
	}
	return nil
}

func (s *Shard) describeMember(g *consumerGroup, m *consumerMember) kmsg.ConsumerGroupDescribeResponseGroupMember {
	desc := kmsg.NewConsumerGroupDescribeResponseGroupMember()
	desc.MemberID = m.id
	desc.InstanceID = m.instance
	desc.RackID = m.rack
	desc.MemberEpoch = m.epoch
	desc.ClientID, desc.ClientHost = m.clientID, m.clientHost
	desc.SubscribedTopics = m.topicNames
	desc.SubscribedTopicRegex = &m.regex
	for _, t := range m.assigned.union(m.revoking) { // the member owns a partition until it has revoked it
		s.describePartitions(t.topic, t.partitions, &desc.Assignment)
	}
	for _, t := range g.targetAssignments[m.id] {
		s.describePartitions(t.Topic, t.Partitions, &desc.TargetAssignment)
	}
	desc.MemberType = memberTypeConsumer
	if m.classic != nil {
		desc.MemberType = memberTypeClassic
	}
	return desc
}

// describePartitions adds a topic's partitions to a, unless the topic has been deleted.
func (s *Shard) describePartitions(id metadata.TopicID, partitions []int32, a *kmsg.Assignment) {
	topic, ok := s.image.LiveTopicByID(id)
	if !ok {
		return
	}
	t := kmsg.NewAssignmentTopicPartition()
	t.TopicID, t.Topic, t.Partitions = id, topic.Name, partitions
	a.TopicPartitions = append(a.TopicPartitions, t)
}
