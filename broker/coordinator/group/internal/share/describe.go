package share

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	shard.Register((*Groups).shareGroupDescribe, coordination.Routing[*kmsg.ShareGroupDescribeRequest, *kmsg.ShareGroupDescribeResponse]{
		Key: func(r *kmsg.ShareGroupDescribeRequest) (string, error) { return shard.RequireGroupID(r.GroupIDs[0]) },
		Split: func(r *kmsg.ShareGroupDescribeRequest) []*kmsg.ShareGroupDescribeRequest {
			return coordination.SplitBy(r, func(r *kmsg.ShareGroupDescribeRequest) *[]string { return &r.GroupIDs })
		},
		Merge: func(whole, part *kmsg.ShareGroupDescribeResponse) {
			whole.Groups = append(whole.Groups, part.Groups...)
		},
	})
}

func (gs *Groups) shareGroupDescribe(c wire.Caller, _ *wire.Request, body *kmsg.ShareGroupDescribeRequest, _ shard.EventTime, out *shard.Output) {
	resp := &kmsg.ShareGroupDescribeResponse{Version: body.Version}
	for _, id := range body.GroupIDs {
		desc := kmsg.NewShareGroupDescribeResponseGroup()
		desc.GroupID = id
		if g := gs.ByID[id]; g == nil {
			err := groupNotFound(id)
			desc.ErrorCode, desc.ErrorMessage = wire.Code(err), wire.Message(err)
		} else {
			g.describe(&desc)
			if body.IncludeAuthorizedOperations {
				desc.AuthorizedOperations = shard.GroupOperations
			}
		}
		resp.Groups = append(resp.Groups, desc)
	}
	out.Reply(c, resp)
}

func (g *group) describe(desc *kmsg.ShareGroupDescribeResponseGroup) {
	desc.GroupState, desc.Assignor = g.Summary().State, assignorName
	desc.GroupEpoch, desc.AssignmentEpoch = g.groupEpoch(), g.groupEpoch()
	wire.PutRebalances(&desc.UnknownTags, g.Rebalances)
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		m, a := g.members[id], g.assignments[id]
		member := kmsg.ShareGroupDescribeResponseGroupMember{
			MemberID:             id,
			MemberEpoch:          a.epoch,
			RackID:               m.rack,
			ClientID:             m.clientID,
			ClientHost:           m.clientHost,
			SubscribedTopicNames: m.topicNames,
		}
		for _, t := range a.partitions {
			if topic, ok := g.Shard.Image.LiveTopicByID(t.Topic); ok {
				assigned := kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition{
					TopicID:    t.Topic,
					Topic:      topic.Name,
					Partitions: t.Partitions,
				}
				member.Assignment.TopicPartitions = append(member.Assignment.TopicPartitions, assigned)
			}
		}
		desc.Members = append(desc.Members, member)
	}
}
