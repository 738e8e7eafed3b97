package group

// This file handles ShareGroupDescribe.

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	register((*Shard).shareGroupDescribe, coordination.Routing[*kmsg.ShareGroupDescribeRequest, *kmsg.ShareGroupDescribeResponse]{
		Key: func(r *kmsg.ShareGroupDescribeRequest) (string, error) { return requireGroupID(r.GroupIDs[0]) },
		Split: func(r *kmsg.ShareGroupDescribeRequest) []*kmsg.ShareGroupDescribeRequest {
			return coordination.SplitBy(r, func(r *kmsg.ShareGroupDescribeRequest) *[]string { return &r.GroupIDs })
		},
		Merge: func(whole, part *kmsg.ShareGroupDescribeResponse) {
			whole.Groups = append(whole.Groups, part.Groups...)
		},
	})
}

func (s *Shard) shareGroupDescribe(c wire.Caller, _ *wire.Request, body *kmsg.ShareGroupDescribeRequest, _ Moment, out *Out) {
	resp := &kmsg.ShareGroupDescribeResponse{Version: body.Version}
	for _, id := range body.GroupIDs {
		desc := kmsg.NewShareGroupDescribeResponseGroup()
		desc.GroupID = id
		if g := s.share.byID[id]; g == nil {
			err := shareGroupNotFound(id)
			desc.ErrorCode, desc.ErrorMessage = wire.Code(err), wire.Message(err)
		} else {
			g.describe(&desc)
			if body.IncludeAuthorizedOperations {
				desc.AuthorizedOperations = groupOperations
			}
		}
		resp.Groups = append(resp.Groups, desc)
	}
	out.reply(c, resp)
}

func (g *shareGroup) describe(desc *kmsg.ShareGroupDescribeResponseGroup) {
	desc.GroupState, desc.Assignor = g.summary().state, shareAssignorName
	desc.GroupEpoch, desc.AssignmentEpoch = g.groupEpoch(), g.groupEpoch()
	// pawl adds the recent rebalances and their causes to the response, as a tagged field.
	wire.PutRebalances(&desc.UnknownTags, g.rebalances)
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
			if topic, ok := g.shard.image.LiveTopicByID(t.Topic); ok {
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
