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
		d := kmsg.NewDescribeGroupsResponseGroup()
		d.Group, d.State = id, stateDead
		if g := s.classic[id]; g != nil {
			g.describe(&d)
		} else if s.lookupOrSimple(id) == (simpleGroup{exists: true}) {
			d.State = stateEmpty
		} else if body.Version >= 6 {
			err := fmt.Errorf("%w: no classic group %q", wire.ErrGroupNotFound, id)
			d.ErrorCode, d.ErrorMessage = wire.Code(err), wire.Message(err)
		}
		if body.IncludeAuthorizedOperations && d.ErrorCode == wire.CodeNone {
			d.AuthorizedOperations = groupOperations
		}
		resp.Groups[i] = d
	}
	out.reply(c, resp)
}

// describe fills in a group's description. The protocol and the members' metadata for it are reported only
// while the group is stable.
func (g *classic) describe(d *kmsg.DescribeGroupsResponseGroup) {
	d.State, d.ProtocolType = g.state.String(), g.protocolType
	// pawl adds the recent rebalances and their causes to the response, as a tagged field.
	wire.PutRebalances(&d.UnknownTags, g.rebalances)
	if g.state == classicStable {
		d.Protocol = g.protocol
	}
	d.Members = make([]kmsg.DescribeGroupsResponseGroupMember, len(g.members))
	for i, m := range g.members {
		dm := kmsg.NewDescribeGroupsResponseGroupMember()
		dm.MemberID, dm.InstanceID, dm.ClientID, dm.ClientHost = m.id, m.instance, m.client, m.host
		dm.MemberAssignment = m.assignment
		if g.state == classicStable {
			dm.ProtocolMetadata = m.metadata(g.protocol)
		}
		d.Members[i] = dm
	}
}
