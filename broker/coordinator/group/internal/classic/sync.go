package classic

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	shard.Register((*Groups).syncGroup, coordination.Routing[*kmsg.SyncGroupRequest, *kmsg.SyncGroupResponse]{
		Key: func(r *kmsg.SyncGroupRequest) (string, error) { return r.Group, nil },
		// As in Kafka, the member rejoins.
		MapError: shard.ReplaceError(wire.ErrCoordinatorLoading, wire.ErrRebalanceInProgress),
	})
}

func (gs *Groups) syncGroup(c wire.Caller, r *wire.Request, body *kmsg.SyncGroupRequest, at shard.EventTime, out *shard.Output) {
	handle := ResponseHandle{Caller: c, Version: body.Version, waiting: true}
	if g, ok := gs.shard.Lookup(body.Group).(Server); ok {
		g.Sync(handle, body, at, out)
		return
	}
	err := validateSyncRequest(body)
	if err == nil {
		err = wire.ErrUnknownMember
	}
	handle.RejectSync(err, out)
}

// Sync handles a SyncGroup. While the group waits for the leader's assignments (stateCompleting), the
// response is deferred until the leader's own request brings them. In a stable group the member gets its
// assignment at once.
func (g *Group) Sync(handle ResponseHandle, body *kmsg.SyncGroupRequest, at shard.EventTime, out *shard.Output) {
	m, err := g.validateSync(body)
	if err != nil {
		handle.RejectSync(err, out)
		return
	}
	m.renewSession(at)
	switch g.state {
	case stateCompleting:
		m.failDeferredSync(wire.ErrRebalanceInProgress, out) // the client has retried
		m.deferredSync = handle
		g.markSynced(m)
		if m == g.leader {
			g.applyAssignment(body, at, out)
		}
	case stateStable:
		g.markSynced(m)
		g.replySync(m, handle, out)
	default:
		handle.RejectSync(wire.ErrRebalanceInProgress, out)
	}
	g.removeIfUnused()
}

// validateSyncRequest makes the checks that do not depend on the group's state.
//
// Source: KIP-559 (protocol type and name, from version 5).
func validateSyncRequest(body *kmsg.SyncGroupRequest) error {
	switch {
	case body.Version >= 5 && (body.ProtocolType == nil || body.Protocol == nil):
		return wire.ErrInconsistentProtocol
	case body.Group == "":
		return wire.ErrInvalidGroupID
	}
	return nil
}

func (g *Group) validateSync(body *kmsg.SyncGroupRequest) (*member, error) {
	if err := validateSyncRequest(body); err != nil {
		return nil, err
	}
	m, err := g.validateGeneration(body.MemberID, body.InstanceID, body.Generation)
	if err != nil {
		return nil, err
	}
	// The protocol type and name must match the group's, if the request states them.
	wrongType := body.ProtocolType != nil && *body.ProtocolType != g.protocolType
	wrongProtocol := g.protocol != "" && body.Protocol != nil && *body.Protocol != g.protocol
	if wrongType || wrongProtocol {
		return nil, wire.ErrInconsistentProtocol
	}
	return m, nil
}

// markSynced notes that m has sent SyncGroup. g.pendingSyncs counts the members that have yet to send one, and the
// deadline for doing so is cancelled when none is left.
func (g *Group) markSynced(m *member) {
	g.clearPendingSync(m)
	if g.pendingSyncs == 0 {
		g.deadline = clock.Never
	}
}

// applyAssignment stores the leader's assignments, makes the group stable and completes the
// deferred SyncGroup requests. A member that the leader omits gets an empty assignment.
func (g *Group) applyAssignment(body *kmsg.SyncGroupRequest, at shard.EventTime, out *shard.Output) {
	size := 0
	for i := range body.GroupAssignment {
		size += len(body.GroupAssignment[i].MemberAssignment)
	}
	for _, m := range g.members {
		m.Assignment = nil
	}
	buf := make([]byte, 0, size) // a copy, so as not to retain the whole request
	for i := range body.GroupAssignment {
		a := &body.GroupAssignment[i]
		if m := g.membersByID[a.MemberID]; m != nil && !m.pending {
			start := len(buf)
			buf = append(buf, a.MemberAssignment...)
			m.Assignment = buf[start:len(buf):len(buf)]
		}
	}

	r := g.encodeRecord()
	// The group's record, with all assignments, must fit in one batch. Otherwise the generation fails.
	if !g.Shard.FitsBatch([]shard.Record{r}) {
		g.Log(out, slog.LevelError, "group metadata exceeds the maximum record size",
			slog.Int("bytes", len(r.Value)), slog.Int("max_bytes", g.Shard.MaxBatchBytes()))
		for _, m := range g.members {
			if rejected := m.failDeferredSync(wire.ErrUnknown, out); rejected {
				m.renewSession(at)
			}
		}
		g.prepareRebalance(rebalanceCause{reason: "group metadata too large"}, at, out)
		return
	}
	g.appendRecord(r, out)
	g.transitionTo(stateStable, at)
	for _, m := range g.members {
		if m.deferredSync.waiting {
			handle := m.deferredSync
			m.deferredSync = ResponseHandle{}
			g.replySync(m, handle, out)
			m.renewSession(at)
		}
	}
}

func (g *Group) replySync(m *member, handle ResponseHandle, out *shard.Output) {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.Version, resp.MemberAssignment = handle.Version, m.Assignment
	resp.ProtocolType, resp.Protocol = g.protocolNames()
	out.Reply(handle.Caller, resp)
}

func (h ResponseHandle) RejectSync(err error, out *shard.Output) {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.Version, resp.ErrorCode = h.Version, wire.Code(err)
	out.Reply(h.Caller, resp)
}

// failDeferredSync rejects the member's deferred SyncGroup, and reports whether it had one.
func (m *member) failDeferredSync(err error, out *shard.Output) bool {
	if !m.deferredSync.waiting {
		return false
	}
	m.deferredSync.RejectSync(err, out)
	m.deferredSync = ResponseHandle{}
	return true
}

func init() {
	shard.Register((*Groups).heartbeat, coordination.Routing[*kmsg.HeartbeatRequest, *kmsg.HeartbeatResponse]{
		Key: func(r *kmsg.HeartbeatRequest) (string, error) { return shard.RequireGroupID(r.Group) },
		// Kafka reports success while the coordinator loads. pawl does not, because the member may have
		// been removed.
		MapError: shard.ReplaceError(wire.ErrCoordinatorLoading, wire.ErrCoordinatorNotAvailable),
	})
}

func (gs *Groups) heartbeat(c wire.Caller, _ *wire.Request, body *kmsg.HeartbeatRequest, at shard.EventTime, out *shard.Output) {
	var err error
	g, ok := gs.shard.Lookup(body.Group).(Server)
	switch {
	case body.Group == "":
		err = wire.ErrInvalidGroupID
	case !ok:
		err = wire.ErrUnknownMember
	default:
		err = g.Heartbeat(body, at)
	}
	resp := kmsg.NewPtrHeartbeatResponse()
	resp.Version, resp.ErrorCode = body.Version, wire.Code(err)
	out.Reply(c, resp)
}

// Heartbeat renews a member's session. During the join phase, its error tells the member to rejoin.
func (g *Group) Heartbeat(body *kmsg.HeartbeatRequest, at shard.EventTime) error {
	m, err := g.validateGeneration(body.MemberID, body.InstanceID, body.Generation)
	if err != nil {
		return err
	}
	m.renewSession(at)
	if g.state == statePreparing {
		return wire.ErrRebalanceInProgress
	}
	return nil
}
