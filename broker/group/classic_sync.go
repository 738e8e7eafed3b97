package group

import (
	"cmp"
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
	// w identifies the request, so that the group can respond later. A consumer group (KIP-848) also
	// implements classicAPI, for its members of the classic protocol.
	w := waiter{c, body.Version, true}
	if g, ok := s.lookup(body.Group).(classicAPI); ok {
		g.sync(w, body, at, out)
		return
	}
	w.rejectSync(cmp.Or[error](validateSyncRequest(body), wire.ErrUnknownMember), out)
}

// sync handles a SyncGroup. While the group waits for the leader's assignments (classicCompleting), the
// response is deferred until the leader's own request brings them. In a stable group the member gets its
// assignment at once.
func (g *classic) sync(w waiter, body *kmsg.SyncGroupRequest, at Moment, out *Out) {
	m, err := g.validateSync(body)
	if err != nil {
		w.rejectSync(err, out)
		return
	}
	m.renewSession(at)
	switch g.state {
	case classicCompleting:
		m.failPendingSync(wire.ErrRebalanceInProgress, out) // the client has retried
		m.sync = w
		g.markSynced(m)
		if m == g.leader {
			g.applyAssignment(body, at, out)
		}
	case classicStable:
		g.markSynced(m)
		g.replySync(m, w, out)
	default:
		w.rejectSync(wire.ErrRebalanceInProgress, out)
	}
	g.dropIfUnused()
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
func (g *classic) validateSync(body *kmsg.SyncGroupRequest) (*classicMember, error) {
	if err := validateSyncRequest(body); err != nil {
		return nil, err
	}
	m, err := g.validateGeneration(body.MemberID, body.InstanceID, body.Generation)
	switch {
	case err != nil:
		return nil, err
	// The protocol type and name must match the group's, if the request states them.
	case body.ProtocolType != nil && *body.ProtocolType != g.protocolType || g.protocol != "" && body.Protocol != nil && *body.Protocol != g.protocol:
		return nil, wire.ErrInconsistentProtocol
	}
	return m, nil
}

// markSynced notes that m has sent SyncGroup, and cancels the deadline once all members have.
func (g *classic) markSynced(m *classicMember) {
	if g.clearPendingSync(m); g.pendingSyncs == 0 {
		g.deadline = clock.Never
	}
}

// applyAssignment stores the leader's assignments, makes the group stable and completes the
// deferred SyncGroup requests. A member that the leader omits gets an empty assignment.
func (g *classic) applyAssignment(body *kmsg.SyncGroupRequest, at Moment, out *Out) {
	size := 0
	for i := range body.GroupAssignment {
		size += len(body.GroupAssignment[i].MemberAssignment)
	}
	for _, m := range g.members {
		m.assignment = nil
	}
	all := make([]byte, 0, size) // a copy, so as not to retain the whole request
	for i := range body.GroupAssignment {
		a := &body.GroupAssignment[i]
		if m := g.byID[a.MemberID]; m != nil && !m.pending {
			from := len(all)
			all = append(all, a.MemberAssignment...)
			m.assignment = all[from:len(all):len(all)]
		}
	}
	r := g.record()
	// The group's record, with all assignments, must fit in one batch. Otherwise the generation fails.
	if r.bytesInBatch() > g.shard.maxBatchBytes() {
		g.log(out, slog.LevelError, "group metadata exceeds the maximum record size", slog.Int("bytes", len(r.Value)), slog.Int("max_bytes", g.shard.maxBatchBytes()))
		for _, m := range g.members {
			if m.failPendingSync(wire.ErrUnknown, out) {
				m.renewSession(at)
			}
		}
		g.prepareRebalance(rebalanceCause{reason: "group metadata too large"}, at, out)
		return
	}
	g.appendRecord(r, out)
	g.transition(classicStable, at)
	for _, m := range g.members {
		if m.sync.waiting {
			w := m.sync
			m.sync = waiter{}
			g.replySync(m, w, out)
			m.renewSession(at)
		}
	}
}

// replySync sends m its assignment.
func (g *classic) replySync(m *classicMember, w waiter, out *Out) {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.Version, resp.MemberAssignment = w.version, m.assignment
	resp.ProtocolType, resp.Protocol = g.protocolNames()
	out.reply(w.caller, resp)
}

func (w waiter) rejectSync(err error, out *Out) {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.Version, resp.ErrorCode = w.version, wire.Code(err)
	out.reply(w.caller, resp)
}

// failPendingSync rejects the member's deferred SyncGroup, and reports whether it had one.
func (m *classicMember) failPendingSync(err error, out *Out) bool {
	if !m.sync.waiting {
		return false
	}
	m.sync.rejectSync(err, out)
	m.sync = waiter{}
	return true
}

func init() {
	register((*Shard).heartbeat, coordination.Routing[*kmsg.HeartbeatRequest, *kmsg.HeartbeatResponse]{
		Key: func(r *kmsg.HeartbeatRequest) (string, error) { return nonEmpty(r.Group) },
		// Kafka reports success while the coordinator loads. pawl does not, because the member may have
		// been removed.
		MapError: replaceError(wire.ErrCoordinatorLoading, wire.ErrCoordinatorNotAvailable),
	})
}

func (s *Shard) heartbeat(c wire.Caller, _ *wire.Request, body *kmsg.HeartbeatRequest, at Moment, out *Out) {
	var err error
	switch g, ok := s.lookup(body.Group).(classicAPI); {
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
func (g *classic) heartbeat(body *kmsg.HeartbeatRequest, at Moment) error {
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
