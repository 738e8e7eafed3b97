package group

import (
	"fmt"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordination"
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

func (s *Shard) describeGroups(c wire.Caller, _ *wire.Request, body *kmsg.DescribeGroupsRequest, at Moment, out *Out) {
	resp := kmsg.NewPtrDescribeGroupsResponse()
	resp.Version = body.Version
	resp.Groups = make([]kmsg.DescribeGroupsResponseGroup, len(body.Groups))
	for i, id := range body.Groups {
		d := kmsg.NewDescribeGroupsResponseGroup()
		d.Group, d.State = id, dead
		if g := s.classic[id]; g != nil {
			g.describe(&d)
		} else if s.simple(id) {
			d.State = classicEmpty.String()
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

// simple reports whether there is nothing of a group but offsets that somebody committed
// in its name.
func (s *Shard) simple(id string) bool {
	return s.classic[id] == nil && s.consumer[id] == nil && s.hasOffsets(id)
}

func (g *classic) describe(d *kmsg.DescribeGroupsResponseGroup) {
	d.State, d.ProtocolType = g.state.String(), g.protocolType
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

func init() {
	register((*Shard).deleteGroups, coordination.Routing[*kmsg.DeleteGroupsRequest, *kmsg.DeleteGroupsResponse]{
		Key: func(r *kmsg.DeleteGroupsRequest) (string, error) { return r.Groups[0], nil },
		Split: func(r *kmsg.DeleteGroupsRequest) []*kmsg.DeleteGroupsRequest {
			unique := *r
			unique.Groups = withoutRepeats(r.Groups)
			return coordination.SplitBy(&unique, func(r *kmsg.DeleteGroupsRequest) *[]string { return &r.Groups })
		},
		Merge: func(whole, part *kmsg.DeleteGroupsResponse) { whole.Groups = append(whole.Groups, part.Groups...) },
	})
}

// withoutRepeats returns the first occurrence of each id.
func withoutRepeats(ids []string) (unique []string) {
	seen := make(map[string]bool, len(ids))
	for _, id := range ids {
		if !seen[id] {
			seen[id], unique = true, append(unique, id)
		}
	}
	return unique
}

func (s *Shard) deleteGroups(c wire.Caller, _ *wire.Request, body *kmsg.DeleteGroupsRequest, at Moment, out *Out) {
	resp := kmsg.NewPtrDeleteGroupsResponse()
	resp.Version = body.Version
	for _, id := range withoutRepeats(body.Groups) {
		d := kmsg.NewDeleteGroupsResponseGroup()
		err := s.deleteGroup(id, out)
		d.Group, d.ErrorCode, d.ErrorMessage = id, wire.Code(err), wire.Message(err)
		resp.Groups = append(resp.Groups, d)
	}
	out.reply(c, resp)
}

// deleteGroup buries a group that nobody is in, and what it has committed.
func (s *Shard) deleteGroup(id string, out *Out) error {
	g, k := s.classic[id], s.consumer[id]
	switch {
	case g != nil && g.state != classicEmpty, k != nil && k.state() != classicEmpty.String():
		return wire.ErrNonEmptyGroup
	case g != nil:
		out.Records = append(out.Records, Record{Key: encodeClassicKey(id)})
	case k != nil:
		s.forgetConsumer(id, out)
	case !s.hasOffsets(id):
		return wire.ErrGroupNotFound
	}
	s.forgetOffsets(id, out)
	out.Lines = append(out.Lines, Line{slog.LevelInfo, "group deleted", []slog.Attr{slog.String("group", id)}})
	return nil
}
