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
		Key: func(r *kmsg.LeaveGroupRequest) (string, error) { return requireGroupID(r.Group) },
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
		entry := kmsg.NewLeaveGroupRequestMember()
		entry.MemberID = body.MemberID
		results := s.leave(body.Group, []kmsg.LeaveGroupRequestMember{entry}, at, out)
		resp.ErrorCode = results[0].ErrorCode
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
	for i, entry := range members {
		results[i] = kmsg.LeaveGroupResponseMember{
			MemberID:   entry.MemberID,
			InstanceID: entry.InstanceID,
			ErrorCode:  wire.Code(wire.ErrUnknownMember),
		}
	}
	return results
}

// leave removes members and returns a result for each. It then starts a rebalance, or tries to complete
// the one in progress.
func (g *classicGroup) leave(members []kmsg.LeaveGroupRequestMember, at Moment, out *Out) []kmsg.LeaveGroupResponseMember {
	results := make([]kmsg.LeaveGroupResponseMember, len(members))
	cause := rebalanceCause{reason: "member left"}
	// leaving collects the full members, which are removed together below. A pending member, which has an
	// id but has not joined with it (KIP-394), is removed at once and starts no rebalance.
	leaving := make(map[*classicMember]struct{}, len(members))
	anyLeft := false
	for i := range members {
		entry := &members[i]
		results[i] = kmsg.LeaveGroupResponseMember{MemberID: entry.MemberID, InstanceID: entry.InstanceID}
		m, err := g.leavingMember(entry)
		if _, duplicate := leaving[m]; duplicate {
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
			leaving[m] = struct{}{}
			cause.member = m
			cause.clientReason = truncateReason(entry.Reason)
			m.failPendingJoin("", wire.ErrUnknownMember, out)
			m.failDeferredSync(wire.ErrUnknownMember, out)
		}
	}
	if !anyLeft {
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
	g.removeIfUnused()
	return results
}

// leavingMember returns the member that an entry of LeaveGroup names. An administrator gives
// only the instance id.
func (g *classicGroup) leavingMember(entry *kmsg.LeaveGroupRequestMember) (*classicMember, error) {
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
