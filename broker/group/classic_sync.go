package group

import (
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/wire"
)

// This file handles SyncGroup, which distributes the leader's assignments, and Heartbeat.

func init() {
	register((*Shard).syncGroup, coordination.Routing[*kmsg.SyncGroupRequest, *kmsg.SyncGroupResponse]{
		Key: func(r *kmsg.SyncGroupRequest) (string, error) { return r.Group, nil },
		// As in Kafka, the member rejoins.
		MapError: replaceError(wire.ErrCoordinatorLoading, wire.ErrRebalanceInProgress),
	})
}

func (s *Shard) syncGroup(c wire.Caller, r *wire.Request, body *kmsg.SyncGroupRequest, at Moment, out *Out) {
	handle := responseHandle{caller: c, version: body.Version, waiting: true}
	// A consumer group (KIP-848) also implements classicAPI, for its members of the classic protocol.
	if g, ok := s.lookup(body.Group).(classicAPI); ok {
		g.sync(handle, body, at, out)
		return
	}
	err := validateSyncRequest(body)
	if err == nil {
		err = wire.ErrUnknownMember
	}
	handle.rejectSync(err, out)
}

// sync handles a SyncGroup. While the group waits for the leader's assignments (classicCompleting), the
// response is deferred until the leader's own request brings them. In a stable group the member gets its
// assignment at once.
func (g *classicGroup) sync(handle responseHandle, body *kmsg.SyncGroupRequest, at Moment, out *Out) {
	m, err := g.validateSync(body)
	if err != nil {
		handle.rejectSync(err, out)
		return
	}
	m.renewSession(at)
	switch g.state {
	case classicCompleting:
		m.failDeferredSync(wire.ErrRebalanceInProgress, out) // the client has retried
		m.deferredSync = handle
		g.markSynced(m)
		if m == g.leader {
			g.applyAssignment(body, at, out)
		}
	case classicStable:
		g.markSynced(m)
		g.replySync(m, handle, out)
	default:
		handle.rejectSync(wire.ErrRebalanceInProgress, out)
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

// validateSync returns the member that sent a SyncGroup, or the error that rejects it.
func (g *classicGroup) validateSync(body *kmsg.SyncGroupRequest) (*classicMember, error) {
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
func (g *classicGroup) markSynced(m *classicMember) {
	g.clearPendingSync(m)
	if g.pendingSyncs == 0 {
		g.deadline = clock.Never
	}
}

// applyAssignment stores the leader's assignments, makes the group stable and completes the
// deferred SyncGroup requests. A member that the leader omits gets an empty assignment.
func (g *classicGroup) applyAssignment(body *kmsg.SyncGroupRequest, at Moment, out *Out) {
	size := 0
	for i := range body.GroupAssignment {
		size += len(body.GroupAssignment[i].MemberAssignment)
	}
	for _, m := range g.members {
		m.assignment = nil
	}
	buf := make([]byte, 0, size) // a copy, so as not to retain the whole request
	for i := range body.GroupAssignment {
		a := &body.GroupAssignment[i]
		// A pending member has been given an id, but has not joined with it yet (KIP-394).
		if m := g.membersByID[a.MemberID]; m != nil && !m.pending {
			start := len(buf)
			buf = append(buf, a.MemberAssignment...)
			m.assignment = buf[start:len(buf):len(buf)]
		}
	}

	r := g.encodeRecord()
	// The group's record, with all assignments, must fit in one batch. Otherwise the generation fails.
	if r.maxSizeAsBatch() > g.shard.maxBatchBytes() {
		g.log(out, slog.LevelError, "group metadata exceeds the maximum record size",
			slog.Int("bytes", len(r.Value)), slog.Int("max_bytes", g.shard.maxBatchBytes()))
		for _, m := range g.members {
			if rejected := m.failDeferredSync(wire.ErrUnknown, out); rejected {
				m.renewSession(at)
			}
		}
		g.prepareRebalance(rebalanceCause{reason: "group metadata too large"}, at, out)
		return
	}
	g.appendRecord(r, out)
	g.transitionTo(classicStable, at)
	for _, m := range g.members {
		if m.deferredSync.waiting {
			handle := m.deferredSync
			m.deferredSync = responseHandle{}
			g.replySync(m, handle, out)
			m.renewSession(at)
		}
	}
}

// replySync sends m its assignment.
func (g *classicGroup) replySync(m *classicMember, handle responseHandle, out *Out) {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.Version, resp.MemberAssignment = handle.version, m.assignment
	resp.ProtocolType, resp.Protocol = g.protocolNames()
	out.reply(handle.caller, resp)
}

func (h responseHandle) rejectSync(err error, out *Out) {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.Version, resp.ErrorCode = h.version, wire.Code(err)
	out.reply(h.caller, resp)
}

// failDeferredSync rejects the member's deferred SyncGroup, and reports whether it had one.
func (m *classicMember) failDeferredSync(err error, out *Out) bool {
	if !m.deferredSync.waiting {
		return false
	}
	m.deferredSync.rejectSync(err, out)
	m.deferredSync = responseHandle{}
	return true
}

func init() {
	register((*Shard).heartbeat, coordination.Routing[*kmsg.HeartbeatRequest, *kmsg.HeartbeatResponse]{
		Key: func(r *kmsg.HeartbeatRequest) (string, error) { return requireGroupID(r.Group) },
		// Kafka reports success while the coordinator loads. pawl does not, because the member may have
		// been removed.
		MapError: replaceError(wire.ErrCoordinatorLoading, wire.ErrCoordinatorNotAvailable),
	})
}

func (s *Shard) heartbeat(c wire.Caller, _ *wire.Request, body *kmsg.HeartbeatRequest, at Moment, out *Out) {
	var err error
	g, ok := s.lookup(body.Group).(classicAPI)
	switch {
	case body.Group == "":
		err = wire.ErrInvalidGroupID
	case !ok:
		err = wire.ErrUnknownMember
	default:
		err = g.heartbeat(body, at)
	}
	resp := kmsg.NewPtrHeartbeatResponse()
	resp.Version, resp.ErrorCode = body.Version, wire.Code(err)
	out.reply(c, resp)
}

// heartbeat renews a member's session. During the join phase, its error tells the member to rejoin.
func (g *classicGroup) heartbeat(body *kmsg.HeartbeatRequest, at Moment) error {
	m, err := g.validateGeneration(body.MemberID, body.InstanceID, body.Generation)
	if err != nil {
		return err
	}
	m.renewSession(at)
	if g.state == classicPreparing {
		return wire.ErrRebalanceInProgress
	}
	return nil
}
