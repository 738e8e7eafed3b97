package group

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/wire"
)

// groupOperations has a bit for each operation on a group (KIP-430). With an authorizer,
// package apiauth replaces it in the response.
const groupOperations = 1<<kmsg.ACLOperationRead | 1<<kmsg.ACLOperationDelete | 1<<kmsg.ACLOperationDescribe |
	1<<kmsg.ACLOperationDescribeConfigs | 1<<kmsg.ACLOperationAlterConfigs

func init() {
	register((*Shard).describeGroups, coordination.Routing[*kmsg.DescribeGroupsRequest, *kmsg.DescribeGroupsResponse]{
		Key: func(r *kmsg.DescribeGroupsRequest) (string, error) { return r.Groups[0], nil },
		Split: func(r *kmsg.DescribeGroupsRequest) []*kmsg.DescribeGroupsRequest {
			return coordination.SplitBy(r, func(r *kmsg.DescribeGroupsRequest) *[]string { return &r.Groups })
		},
		Merge: func(whole, part *kmsg.DescribeGroupsResponse) { whole.Groups = append(whole.Groups, part.Groups...) },
	})
}

// describeGroups handles DescribeGroups, which covers classic groups. An id that has only committed
// offsets is reported as Empty. Any other id is Dead, with GROUP_ID_NOT_FOUND from version 6.
func (s *Shard) describeGroups(c wire.Caller, _ *wire.Request, body *kmsg.DescribeGroupsRequest, at Moment, out *Out) {
	resp := kmsg.NewPtrDescribeGroupsResponse()
	resp.Version = body.Version
	resp.Groups = make([]kmsg.DescribeGroupsResponseGroup, len(body.Groups))
	for i, id := range body.Groups {
		desc := kmsg.NewDescribeGroupsResponseGroup()
		desc.Group, desc.State = id, stateDead
		if g := s.classic[id]; g != nil {
			g.describe(&desc)
		} else if s.lookupOrSimple(id) == (simpleGroup{exists: true}) { // the id has only offsets
			desc.State = stateEmpty
		} else if body.Version >= 6 {
			err := fmt.Errorf("%w: no classic group %q", wire.ErrGroupNotFound, id)
			desc.ErrorCode, desc.ErrorMessage = wire.Code(err), wire.Message(err)
		}
		if body.IncludeAuthorizedOperations && desc.ErrorCode == wire.CodeNone {
			desc.AuthorizedOperations = groupOperations
		}
		resp.Groups[i] = desc
	}
	out.reply(c, resp)
}

// describe fills in a group's description. The protocol and the members' metadata for it are reported only
// while the group is stable.
func (g *classicGroup) describe(desc *kmsg.DescribeGroupsResponseGroup) {
	desc.State, desc.ProtocolType = g.state.String(), g.protocolType
	// pawl adds the recent rebalances and their causes to the response, as a tagged field.
	wire.PutRebalances(&desc.UnknownTags, g.rebalances)
	if g.state == classicStable {
		desc.Protocol = g.protocol
	}
	desc.Members = make([]kmsg.DescribeGroupsResponseGroupMember, len(g.members))
	for i, m := range g.members {
		memberDesc := kmsg.NewDescribeGroupsResponseGroupMember()
		memberDesc.MemberID, memberDesc.InstanceID, memberDesc.ClientID, memberDesc.ClientHost = m.id, m.instanceID, m.clientID, m.clientHost
		memberDesc.MemberAssignment = m.assignment
		if g.state == classicStable {
			memberDesc.ProtocolMetadata = m.protocolMetadata(g.protocol)
		}
		desc.Members[i] = memberDesc
	}
}
