package group

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file handles LeaveGroup, by which members of the classic protocol leave or are removed.

func init() {
	register((*Shard).leaveGroup, coordination.Routing[*kmsg.LeaveGroupRequest, *kmsg.LeaveGroupResponse]{
		Key: func(r *kmsg.LeaveGroupRequest) (string, error) { return nonEmpty(r.Group) },
	})
}

func (s *Shard) leaveGroup(c wire.Caller, _ *wire.Request, body *kmsg.LeaveGroupRequest, at Moment, out *Out) {
	resp := kmsg.NewPtrLeaveGroupResponse()
	resp.Version = body.Version
	switch {
	case body.Group == "":
		resp.ErrorCode = wire.Code(wire.ErrInvalidGroupID)
	case body.Version < 3:
		// Before version 3 (KIP-345), the request names a single member.
		one := kmsg.NewLeaveGroupRequestMember()
		one.MemberID = body.MemberID
		resp.ErrorCode = s.leave(body.Group, []kmsg.LeaveGroupRequestMember{one}, at, out)[0].ErrorCode
	default:
		resp.Members = s.leave(body.Group, body.Members, at, out)
	}
	out.reply(c, resp)
}

// leave removes members from a group, which need not exist, and returns a result for each.
func (s *Shard) leave(group string, members []kmsg.LeaveGroupRequestMember, at Moment, out *Out) []kmsg.LeaveGroupResponseMember {
	if g, ok := s.lookup(group).(classicAPI); ok {
		return g.leave(members, at, out)
	}
	results := make([]kmsg.LeaveGroupResponseMember, len(members))
	for i, l := range members {
		results[i] = kmsg.LeaveGroupResponseMember{MemberID: l.MemberID, InstanceID: l.InstanceID, ErrorCode: wire.Code(wire.ErrUnknownMember)}
	}
	return results
}

// leave removes members and returns a result for each. It then starts a rebalance, or tries to complete
// the one in progress.
func (g *classic) leave(members []kmsg.LeaveGroupRequestMember, at Moment, out *Out) []kmsg.LeaveGroupResponseMember {
	results := make([]kmsg.LeaveGroupResponseMember, len(members))
	cause := rebalanceCause{reason: "member left"}
	// leaving collects the full members, which are removed together below. A pending member, which has an
	// id but has not joined with it (KIP-394), is removed at once and starts no rebalance. left is whether
	// a member of either kind has left.
	leaving := make(map[*classicMember]struct{}, len(members))
	left := false
	for i := range members {
		l := &members[i]
		results[i] = kmsg.LeaveGroupResponseMember{MemberID: l.MemberID, InstanceID: l.InstanceID}
		m, err := g.leavingMember(l)
		if _, duplicate := leaving[m]; duplicate {
			err = wire.ErrUnknownMember
		}
		switch {
		case err != nil:
			results[i].ErrorCode = wire.Code(err)
		case m.pending:
			left = true
			g.remove(m)
		default:
			left = true
			leaving[m] = struct{}{}
			cause.member, cause.clientReason = m, truncateReason(l.Reason)
			m.failPendingJoin("", wire.ErrUnknownMember, out)
			m.failPendingSync(wire.ErrUnknownMember, out)
		}
	}
	if !left {
		return results
	}
	if len(leaving) > 0 {
		g.removeFunc(func(m *classicMember) bool {
			_, ok := leaving[m]
			return ok
		})
	}
	if len(leaving) > 1 {
		cause = rebalanceCause{reason: "members left", clientReason: cause.clientReason}
	}
	switch {
	case g.state == classicPreparing:
		if len(leaving) > 0 {
			g.log(out, slog.LevelInfo, cause.reason, cause.attrs()...)
		}
		g.maybeCompleteJoin(at, out)
	case len(leaving) > 0:
		g.prepareRebalance(cause, at, out)
	}
	g.dropIfUnused()
	return results
}

// leavingMember returns the member that an entry of LeaveGroup names. An administrator gives
// only the instance id.
func (g *classic) leavingMember(l *kmsg.LeaveGroupRequestMember) (*classicMember, error) {
	if l.MemberID == "" {
		if l.InstanceID != nil && g.instances[*l.InstanceID] != nil {
			return g.instances[*l.InstanceID], nil
		}
		return nil, wire.ErrUnknownMember
	}
	if m := g.byID[l.MemberID]; m != nil && m.pending {
		return m, nil
	}
	return g.validateMember(l.MemberID, l.InstanceID)
}
