package group

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/coordination"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	register((*Shard).syncGroup, coordination.Routing[*kmsg.SyncGroupRequest, *kmsg.SyncGroupResponse]{
		Key: func(r *kmsg.SyncGroupRequest) (string, error) { return r.Group, nil },
		// As in Kafka, the member rejoins.
		MapError: replaceError(wire.ErrCoordinatorLoading, wire.ErrRebalanceInProgress),
	})
}

func (s *Shard) syncGroup(c wire.Caller, r *wire.Request, body *kmsg.SyncGroupRequest, at Moment, out *Out) {
	w := waiter{c, body.Version, true}
	if k := s.consumer[body.Group]; k != nil {
		s.syncConsumer(k, w, body, at, out)
		return
	}
	g, m, err := s.maySync(body)
	if err != nil {
		w.refuseSync(err, out)
		return
	}
	s.touch(m, at)
	switch g.state {
	case classicCompleting:
		m.answerSync(wire.ErrRebalanceInProgress, out) // it has sent the request again
		m.sync = w
		s.hasSynced(g, m)
		if m == g.leader {
			s.assign(g, body, at, out)
		}
	case classicStable:
		s.hasSynced(g, m)
		g.assigned(m, w, out)
	default:
		w.refuseSync(wire.ErrRebalanceInProgress, out)
	}
	s.settle(g)
}

// maySync is the member that a SyncGroup is of, or why it may not have an assignment.
//
// Source: KIP-559 (protocol type and name, from version 5).
func (s *Shard) maySync(body *kmsg.SyncGroupRequest) (*classic, *classicMember, error) {
	if body.Version >= 5 && (body.ProtocolType == nil || body.Protocol == nil) {
		return nil, nil, wire.ErrInconsistentProtocol
	}
	if body.Group == "" {
		return nil, nil, wire.ErrInvalidGroupID
	}
	g := s.classic[body.Group]
	if g == nil {
		return nil, nil, wire.ErrUnknownMember
	}
	m, err := g.validate(body.MemberID, body.InstanceID)
	switch {
	case err != nil:
		return nil, nil, err
	case body.Generation != g.generation:
		return nil, nil, wire.ErrIllegalGeneration
	case body.ProtocolType != nil && *body.ProtocolType != g.protocolType || g.protocol != "" && body.Protocol != nil && *body.Protocol != g.protocol:
		return nil, nil, wire.ErrInconsistentProtocol
	}
	return g, m, nil
}

// hasSynced notes that a member has sent SyncGroup.
func (s *Shard) hasSynced(g *classic, m *classicMember) {
	if g.synced(m); g.owing == 0 {
		g.deadline = clock.Never
	}
}

// assign gives out what the leader says, and nothing to whom it does not mention.
func (s *Shard) assign(g *classic, body *kmsg.SyncGroupRequest, at Moment, out *Out) {
	size := 0
	for i := range body.GroupAssignment {
		size += len(body.GroupAssignment[i].MemberAssignment)
	}
	for _, m := range g.members {
		m.assignment = nil
	}
	all := make([]byte, 0, size) // of its own: the request's bytes are more
	for i := range body.GroupAssignment {
		a := &body.GroupAssignment[i]
		if m := g.byID[a.MemberID]; m != nil && !m.pending {
			from := len(all)
			all = append(all, a.MemberAssignment...)
			m.assignment = all[from:len(all):len(all)]
		}
	}
	r := g.record()
	if r.bytesInBatch() > s.maxBatchBytes() {
		g.log(out, slog.LevelError, "group metadata exceeds the maximum record size", slog.Int("bytes", len(r.Value)), slog.Int("max_bytes", s.maxBatchBytes()))
		for _, m := range g.members {
			if m.answerSync(wire.ErrUnknown, out) {
				s.touch(m, at)
			}
		}
		s.prepareRebalance(g, why{reason: "group metadata too large"}, at, out)
		return
	}
	g.append(r, out)
	g.transition(classicStable, at)
	for _, m := range g.members {
		if m.sync.waits {
			w := m.sync
			m.sync = waiter{}
			g.assigned(m, w, out)
			s.touch(m, at)
		}
	}
}

// assigned tells a member what it has.
func (g *classic) assigned(m *classicMember, w waiter, out *Out) {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.Version, resp.MemberAssignment = w.version, m.assignment
	resp.ProtocolType, resp.Protocol = g.names()
	out.reply(w.c, resp)
}

func (w waiter) refuseSync(err error, out *Out) {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.Version, resp.ErrorCode = w.version, wire.Code(err)
	out.reply(w.c, resp)
}

// answerSync refuses the SyncGroup that a member waits in, and reports whether it does.
func (m *classicMember) answerSync(err error, out *Out) bool {
	if !m.sync.waits {
		return false
	}
	m.sync.refuseSync(err, out)
	m.sync = waiter{}
	return true
}

func init() {
	register((*Shard).heartbeat, coordination.Routing[*kmsg.HeartbeatRequest, *kmsg.HeartbeatResponse]{
		Key: func(r *kmsg.HeartbeatRequest) (string, error) { return nonEmpty(r.Group) },
		// Kafka reports success while loading, although the member may have been removed.
		MapError: replaceError(wire.ErrCoordinatorLoading, wire.ErrCoordinatorNotAvailable),
	})
}

func (s *Shard) heartbeat(c wire.Caller, _ *wire.Request, body *kmsg.HeartbeatRequest, at Moment, out *Out) {
	resp := kmsg.NewPtrHeartbeatResponse()
	resp.Version, resp.ErrorCode = body.Version, wire.Code(s.beat(body, at))
	out.reply(c, resp)
}

// beat lets a member's session go on, and is what the member is to be told.
func (s *Shard) beat(body *kmsg.HeartbeatRequest, at Moment) error {
	if body.Group == "" {
		return wire.ErrInvalidGroupID
	}
	if k := s.consumer[body.Group]; k != nil {
		return s.beatConsumer(k, body, at)
	}
	g := s.classic[body.Group]
	if g == nil {
		return wire.ErrUnknownMember
	}
	m, err := g.validate(body.MemberID, body.InstanceID)
	if err != nil {
		return err
	}
	if body.Generation != g.generation {
		return wire.ErrIllegalGeneration
	}
	s.touch(m, at)
	if g.state == classicPreparing {
		return wire.ErrRebalanceInProgress
	}
	return nil
}

// mayCommitClassic reports why a member of a classic group may not commit offsets: nil
// if it may, or if there is no such group and none is meant (generation below 0). Who may
// is alive.
func (s *Shard) mayCommitClassic(group, member string, instance *string, generation int32, at Moment) error {
	g := s.classic[group]
	switch {
	case generation < 0 && (g == nil || g.state == classicEmpty):
		return nil
	case g == nil:
		return wire.ErrIllegalGeneration
	}
	m, err := g.validate(member, instance)
	switch {
	case err != nil:
		return err
	case generation != g.generation:
		return wire.ErrIllegalGeneration
	case g.state == classicCompleting:
		return wire.ErrRebalanceInProgress // it may not have what it commits for any more
	}
	s.touch(m, at)
	return nil
}
