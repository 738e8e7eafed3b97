package consumer

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Values of MemberType in a ConsumerGroupDescribe response.
const (
	memberTypeClassic  = 0
	memberTypeConsumer = 1
)

func init() {
	shard.Register((*Groups).consumerGroupDescribe, coordination.Routing[*kmsg.ConsumerGroupDescribeRequest, *kmsg.ConsumerGroupDescribeResponse]{
		Key: func(r *kmsg.ConsumerGroupDescribeRequest) (string, error) { return shard.RequireGroupID(r.Groups[0]) },
		Split: func(r *kmsg.ConsumerGroupDescribeRequest) []*kmsg.ConsumerGroupDescribeRequest {
			return coordination.SplitBy(r, func(r *kmsg.ConsumerGroupDescribeRequest) *[]string { return &r.Groups })
		},
		Merge: func(whole, part *kmsg.ConsumerGroupDescribeResponse) {
			whole.Groups = append(whole.Groups, part.Groups...)
		},
	})
}

func (gs *Groups) consumerGroupDescribe(c wire.Caller, _ *wire.Request, body *kmsg.ConsumerGroupDescribeRequest, at shard.EventTime, out *shard.Output) {
	resp := &kmsg.ConsumerGroupDescribeResponse{Version: body.Version}
	resp.Groups = make([]kmsg.ConsumerGroupDescribeResponseGroup, len(body.Groups))
	for i, id := range body.Groups {
		desc := kmsg.NewConsumerGroupDescribeResponseGroup()
		desc.Group = id
		if err := gs.describe(id, &desc); err != nil {
			desc.ErrorCode, desc.ErrorMessage = wire.Code(err), wire.Message(err)
		} else if body.IncludeAuthorizedOperations {
			desc.AuthorizedOperations = shard.GroupOperations
		}
		resp.Groups[i] = desc
	}
	out.Reply(c, resp)
}

func (gs *Groups) describe(id string, desc *kmsg.ConsumerGroupDescribeResponseGroup) error {
	if id == "" {
		return wire.ErrInvalidGroupID
	}
	if !gs.shard.Config.ConsumerAllowed {
		return wire.ErrUnsupportedVersion
	}
	g := gs.ByID[id]
	if g == nil {
		return fmt.Errorf("%w: consumer group %q", wire.ErrGroupNotFound, id)
	}
	desc.State = g.state()
	desc.Epoch = g.epoch
	desc.AssignmentEpoch = g.targetEpoch
	desc.AssignorName = g.preferredAssignor(nil, nil)
	if !g.HasMembers() {
		desc.AssignmentEpoch = g.epoch // an empty group needs no target assignment
	}
	wire.PutRebalances(&desc.UnknownTags, g.Rebalances)
	desc.Members = make([]kmsg.ConsumerGroupDescribeResponseGroupMember, len(g.members))
	for i, m := range g.members {
		desc.Members[i] = gs.describeMember(g, m)
	}
	return nil
}

func (gs *Groups) describeMember(g *group, m *member) kmsg.ConsumerGroupDescribeResponseGroupMember {
	desc := kmsg.NewConsumerGroupDescribeResponseGroupMember()
	desc.MemberID = m.id
	desc.InstanceID = m.instance
	desc.RackID = m.rack
	desc.MemberEpoch = m.Epoch
	desc.ClientID, desc.ClientHost = m.clientID, m.clientHost
	desc.SubscribedTopics = m.topicNames
	desc.SubscribedTopicRegex = &m.regex
	for _, t := range m.Assigned.Union(m.Revoking) { // the member owns a partition until it has revoked it
		gs.describePartitions(t.Topic, t.Partitions, &desc.Assignment)
	}
	for _, t := range g.targetAssignments[m.id] {
		gs.describePartitions(t.Topic, t.Partitions, &desc.TargetAssignment)
	}
	desc.MemberType = memberTypeConsumer
	if m.classic != nil {
		desc.MemberType = memberTypeClassic
	}
	return desc
}

// describePartitions adds a topic's partitions to a, unless the topic has been deleted.
func (gs *Groups) describePartitions(id metadata.TopicID, partitions []int32, a *kmsg.Assignment) {
	topic, ok := gs.shard.Image.LiveTopicByID(id)
	if !ok {
		return
	}
	t := kmsg.NewAssignmentTopicPartition()
	t.TopicID, t.Topic, t.Partitions = id, topic.Name, partitions
	a.TopicPartitions = append(a.TopicPartitions, t)
}
