package classic

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	shard.Register((*Groups).describeGroups, coordination.Routing[*kmsg.DescribeGroupsRequest, *kmsg.DescribeGroupsResponse]{
		Key: func(r *kmsg.DescribeGroupsRequest) (string, error) { return r.Groups[0], nil },
		Split: func(r *kmsg.DescribeGroupsRequest) []*kmsg.DescribeGroupsRequest {
			return coordination.SplitBy(r, func(r *kmsg.DescribeGroupsRequest) *[]string { return &r.Groups })
		},
		Merge: func(whole, part *kmsg.DescribeGroupsResponse) { whole.Groups = append(whole.Groups, part.Groups...) },
	})
}

// describeGroups handles DescribeGroups, which covers classic groups. An id that has only committed
// offsets is reported as Empty. Any other id is Dead, with GROUP_ID_NOT_FOUND from version 6.
func (gs *Groups) describeGroups(c wire.Caller, _ *wire.Request, body *kmsg.DescribeGroupsRequest, at shard.EventTime, out *shard.Output) {
	resp := &kmsg.DescribeGroupsResponse{Version: body.Version}
	resp.Groups = make([]kmsg.DescribeGroupsResponseGroup, len(body.Groups))
	for i, id := range body.Groups {
		desc := kmsg.NewDescribeGroupsResponseGroup()
		desc.Group, desc.State = id, shard.StateDead
		if g := gs.ByID[id]; g != nil {
			g.describe(&desc)
		} else if gs.shard.LookupOrSimple(id) == (shard.SimpleGroup{Exists: true}) { // the id has only offsets
			desc.State = shard.StateEmpty
		} else if body.Version >= 6 {
			err := fmt.Errorf("%w: no classic group %q", wire.ErrGroupNotFound, id)
			desc.ErrorCode, desc.ErrorMessage = wire.Code(err), wire.Message(err)
		}
		if body.IncludeAuthorizedOperations && desc.ErrorCode == wire.CodeNone {
			desc.AuthorizedOperations = shard.GroupOperations
		}
		resp.Groups[i] = desc
	}
	out.Reply(c, resp)
}

// describe fills in a group's description. The protocol and the members' metadata for it are reported only
// while the group is stable.
func (g *Group) describe(desc *kmsg.DescribeGroupsResponseGroup) {
	desc.State, desc.ProtocolType = g.state.String(), g.protocolType
	wire.PutRebalances(&desc.UnknownTags, g.Rebalances)
	if g.state == stateStable {
		desc.Protocol = g.protocol
	}
	desc.Members = make([]kmsg.DescribeGroupsResponseGroupMember, len(g.members))
	for i, m := range g.members {
		memberDesc := kmsg.NewDescribeGroupsResponseGroupMember()
		memberDesc.MemberID, memberDesc.InstanceID, memberDesc.ClientID, memberDesc.ClientHost = m.ID, m.InstanceID, m.ClientID, m.ClientHost
		memberDesc.MemberAssignment = m.Assignment
		if g.state == stateStable {
			memberDesc.ProtocolMetadata = m.protocolMetadata(g.protocol)
		}
		desc.Members[i] = memberDesc
	}
}
