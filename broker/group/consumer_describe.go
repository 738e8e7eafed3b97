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
	d.State, d.Epoch, d.AssignmentEpoch, d.AssignorName = g.state(), g.epoch, g.targetEpoch, g.preferredAssignor()
	if !g.hasMembers() {
		d.AssignmentEpoch = g.epoch // an empty group needs no target assignment
	}
	// pawl adds the recent rebalances and their causes to the response, as a tagged field.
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
	d.ClientID, d.ClientHost, d.SubscribedTopics = m.client, m.host, m.topicNames
	d.SubscribedTopicRegex = &m.regex
	for _, t := range m.assigned.merged(m.revoking) { // the member owns a partition until it has revoked it
		s.describePartitions(t.topic, t.partitions, &d.Assignment)
	}
	for _, t := range g.targets[m.id] {
		s.describePartitions(t.Topic, t.Partitions, &d.TargetAssignment)
	}
	d.MemberType = memberTypeConsumer
	if m.classic != nil {
		d.MemberType = memberTypeClassic
	}
	return d
}

// describePartitions adds a topic's partitions to a, unless the topic has been deleted.
func (s *Shard) describePartitions(id metadata.TopicID, partitions []int32, a *kmsg.Assignment) {
	topic, ok := s.image.TopicByID(id)
	if !ok {
		return
	}
	t := kmsg.NewAssignmentTopicPartition()
	t.TopicID, t.Topic, t.Partitions = id, topic.Name, partitions
	a.TopicPartitions = append(a.TopicPartitions, t)
}
