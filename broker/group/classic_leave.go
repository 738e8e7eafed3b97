package group

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordination"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	register((*Shard).leaveGroup, coordination.Routing[*kmsg.LeaveGroupRequest, *kmsg.LeaveGroupResponse]{
		Key: func(r *kmsg.LeaveGroupRequest) (string, error) { return nonEmpty(r.Group) },
	})
}

func (s *Shard) leaveGroup(c wire.Caller, _ *wire.Request, body *kmsg.LeaveGroupRequest, at Moment, out *Out) {
	resp := kmsg.NewPtrLeaveGroupResponse()
	resp.Version = body.Version
	g := s.classic[body.Group]
	switch {
	case body.Group == "":
		resp.ErrorCode = wire.Code(wire.ErrInvalidGroupID)
	case body.Version < 3:
		// Before version 3 (KIP-345) a member left for itself.
		one := kmsg.NewLeaveGroupRequestMember()
		one.MemberID = body.MemberID
		resp.ErrorCode = s.leave(g, body.Group, []kmsg.LeaveGroupRequestMember{one}, at, out)[0].ErrorCode
	default:
		resp.Members = s.leave(g, body.Group, body.Members, at, out)
	}
	out.reply(c, resp)
	if g != nil {
		s.settle(g)
	}
}

// leave takes members out of a group, which may be nil.
func (s *Shard) leave(g *classic, group string, members []kmsg.LeaveGroupRequestMember, at Moment, out *Out) []kmsg.LeaveGroupResponseMember {
	if k := s.consumer[group]; k != nil {
		return s.leaveConsumer(k, members, at, out)
	}
	answers := make([]kmsg.LeaveGroupResponseMember, len(members))
	w := why{reason: "member left"}
	leaving := make(map[*classicMember]struct{}, len(members))
	left := false
	for i := range members {
		l := &members[i]
		answers[i] = kmsg.LeaveGroupResponseMember{MemberID: l.MemberID, InstanceID: l.InstanceID}
		m, err := g.leaver(l)
		if _, again := leaving[m]; again {
			err = wire.ErrUnknownMember
		}
		switch {
		case err != nil:
			answers[i].ErrorCode = wire.Code(err)
		case m.pending:
			left = true
			g.remove(m)
		default:
			left = true
			leaving[m] = struct{}{}
			w.who, w.said = m, cut(l.Reason)
			m.answerJoin("", wire.ErrUnknownMember, out)
			m.answerSync(wire.ErrUnknownMember, out)
		}
	}
	if !left {
		return answers
	}
	if len(leaving) > 0 {
		g.removeAll(func(m *classicMember) bool {
			_, ok := leaving[m]
			return ok
		})
	}
	if len(leaving) > 1 {
		w = why{reason: "members left", said: w.said}
	}
	switch {
	case g.state == classicPreparing:
		if len(leaving) > 0 {
			g.log(out, slog.LevelInfo, w.reason, w.attrs()...)
		}
		s.maybeComplete(g, at, out)
	case len(leaving) > 0:
		s.prepareRebalance(g, w, at, out)
	}
	return answers
}

// leaver is who is to leave: an administrator knows the instance only.
func (g *classic) leaver(l *kmsg.LeaveGroupRequestMember) (*classicMember, error) {
	switch {
	case g == nil:
		return nil, wire.ErrUnknownMember
	case l.MemberID == "":
		if l.InstanceID != nil && g.instances[*l.InstanceID] != nil {
			return g.instances[*l.InstanceID], nil
		}
		return nil, wire.ErrUnknownMember
	}
	if m := g.byID[l.MemberID]; m != nil && m.pending {
		return m, nil
	}
	return g.validate(l.MemberID, l.InstanceID)
}
