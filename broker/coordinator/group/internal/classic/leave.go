package classic

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	shard.Register((*Groups).leaveGroup, coordination.Routing[*kmsg.LeaveGroupRequest, *kmsg.LeaveGroupResponse]{
		Key: func(r *kmsg.LeaveGroupRequest) (string, error) { return shard.RequireGroupID(r.Group) },
	})
}

func (gs *Groups) leaveGroup(c wire.Caller, _ *wire.Request, body *kmsg.LeaveGroupRequest, at shard.EventTime, out *shard.Output) {
	resp := &kmsg.LeaveGroupResponse{Version: body.Version}
	switch {
	case body.Group == "":
		resp.ErrorCode = wire.Code(wire.ErrInvalidGroupID)
	case body.Version < 3:
		// Before version 3 (KIP-345), the request names a single member.
		entry := kmsg.NewLeaveGroupRequestMember()
		entry.MemberID = body.MemberID
		results := gs.leave(body.Group, []kmsg.LeaveGroupRequestMember{entry}, at, out)
		resp.ErrorCode = results[0].ErrorCode
	default:
		resp.Members = gs.leave(body.Group, body.Members, at, out)
	}
	out.Reply(c, resp)
}

// leave removes members from a group, which need not exist, and returns a result for each.
func (gs *Groups) leave(group string, members []kmsg.LeaveGroupRequestMember, at shard.EventTime, out *shard.Output) []kmsg.LeaveGroupResponseMember {
	if g, ok := gs.shard.Lookup(group).(Server); ok {
		return g.Leave(members, at, out)
	}
	results := make([]kmsg.LeaveGroupResponseMember, len(members))
	for i, entry := range members {
		results[i] = kmsg.LeaveGroupResponseMember{
			MemberID:   entry.MemberID,
			InstanceID: entry.InstanceID,
			ErrorCode:  wire.Code(wire.ErrUnknownMember),
		}
	}
	return results
}

// Leave removes members and returns a result for each. It then starts a rebalance, or tries to complete
// the one in progress.
func (g *Group) Leave(members []kmsg.LeaveGroupRequestMember, at shard.EventTime, out *shard.Output) []kmsg.LeaveGroupResponseMember {
	results := make([]kmsg.LeaveGroupResponseMember, len(members))
	cause := rebalanceCause{reason: "member left"}
	// A pending member is removed at once and starts no rebalance. The others are removed together.
	leaving := make(map[*member]bool, len(members))
	anyLeft := false
	for i := range members {
		entry := &members[i]
		results[i] = kmsg.LeaveGroupResponseMember{MemberID: entry.MemberID, InstanceID: entry.InstanceID}
		m, err := g.leavingMember(entry)
		if leaving[m] {
			err = wire.ErrUnknownMember
		}
		switch {
		case err != nil:
			results[i].ErrorCode = wire.Code(err)
		case m.pending:
			anyLeft = true
			g.remove(m)
		default:
			anyLeft = true
			leaving[m] = true
			cause.member = m
			cause.clientReason = TruncateReason(entry.Reason)
			m.failPendingJoin("", wire.ErrUnknownMember, out)
			m.failDeferredSync(wire.ErrUnknownMember, out)
		}
	}
	if !anyLeft {
		return results
	}

	if len(leaving) > 0 {
		g.removeFunc(func(m *member) bool { return leaving[m] })
	}
	if len(leaving) > 1 {
		cause = rebalanceCause{reason: "members left", clientReason: cause.clientReason}
	}
	if len(leaving) > 0 {
		g.memberRemoved(cause, at, out)
	} else if g.state == statePreparing {
		g.maybeCompleteJoin(at, out)
	}
	g.removeIfUnused()
	return results
}

// leavingMember returns the member that an entry of LeaveGroup names. An administrator gives
// only the instance id.
func (g *Group) leavingMember(entry *kmsg.LeaveGroupRequestMember) (*member, error) {
	if entry.MemberID == "" {
		if entry.InstanceID != nil && g.staticMembers[*entry.InstanceID] != nil {
			return g.staticMembers[*entry.InstanceID], nil
		}
		return nil, wire.ErrUnknownMember
	}
	if m := g.membersByID[entry.MemberID]; m != nil && m.pending {
		return m, nil
	}
	return g.validateMember(entry.MemberID, entry.InstanceID)
}
