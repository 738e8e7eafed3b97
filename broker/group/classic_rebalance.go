package group

import (
	"log/slog"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
)

// This file runs the join phase of a classic group's rebalance, and keeps the history of its causes. A
// member has rejoined if its JoinGroup response is deferred. An initial rebalance is that
// of a group that was empty; it waits for group.initial.rebalance.delay.ms, so that more members can join.

const (
	maxRebalanceHistory  = 5
	maxClientReasonBytes = 255
)

// appendRebalance appends r to a group's rebalance history, and drops the oldest entry if the
// history is full.
func appendRebalance(list []wire.Rebalance, r wire.Rebalance) []wire.Rebalance {
	if len(list) == maxRebalanceHistory {
		list = slices.Delete(list, 0, 1)
	}
	return append(list, r)
}

// rebalanceCause says why a rebalance started.
type rebalanceCause struct {
	reason       string
	clientReason string         // given by the client (KIP-800), and truncated
	member       *classicMember // the member that caused it, or nil
}

func (req joinRequest) rebalanceCause(reason string, m *classicMember) rebalanceCause {
	return rebalanceCause{reason: reason, clientReason: truncateReason(req.Reason), member: m}
}

// truncateReason returns a copy of at most maxClientReasonBytes of a client's reason.
func truncateReason(reason *string) string {
	if reason == nil {
		return ""
	}
	text := *reason
	if len(text) > maxClientReasonBytes {
		text = text[:maxClientReasonBytes]
	}
	return strings.ToValidUTF8(strings.Clone(text), "")
}

func (cause rebalanceCause) attrs() (attrs []slog.Attr) {
	if cause.clientReason != "" {
		attrs = append(attrs, slog.String("client_reason", cause.clientReason))
	}
	if m := cause.member; m != nil {
		attrs = append(attrs, slog.String("member", m.id), slog.String("client", m.clientID), slog.String("host", m.clientHost))
		if m.instanceID != nil {
			attrs = append(attrs, slog.String("instance", *m.instanceID))
		}
	}
	return attrs
}

// addToRebalanceHistory adds an entry to the rebalance history. The entry's Reason is the coordinator's, and
// Said is the reason that the client gave.
func (g *classicGroup) addToRebalanceHistory(cause rebalanceCause, at Moment) {
	r := wire.Rebalance{At: int64(at.Time()), Generation: g.generation, Reason: cause.reason, Said: cause.clientReason}
	if cause.member != nil {
		r.Member, r.Client, r.Host = cause.member.id, cause.member.clientID, cause.member.clientHost
	}
	g.rebalances = appendRebalance(g.rebalances, r)
}

// prepareRebalanceOrCompleteJoin starts a rebalance or, if one is in progress, tries to complete its join
// phase.
func (g *classicGroup) prepareRebalanceOrCompleteJoin(cause rebalanceCause, at Moment, out *Out) {
	if g.state != classicPreparing {
		g.prepareRebalance(cause, at, out)
		return
	}
	g.maybeCompleteJoin(at, out)
}

// maybeCompleteJoin ends the join phase if every member has joined. An initial rebalance always
// waits for its delay.
func (g *classicGroup) maybeCompleteJoin(at Moment, out *Out) {
	if !g.initialRebalance && g.allJoined() {
		g.completeJoin(at, out)
	}
}

// prepareRebalance starts the join phase of a new generation.
func (g *classicGroup) prepareRebalance(cause rebalanceCause, at Moment, out *Out) {
	for _, m := range g.members {
		// Abandon the sync phase. A session does not expire while a request is deferred, so restart it for
		// a member whose SyncGroup is rejected here.
		g.clearPendingSync(m)
		if rejected := m.failDeferredSync(wire.ErrRebalanceInProgress, out); rejected {
			m.renewSession(at)
		}
	}
	attrs := []slog.Attr{slog.String("reason", cause.reason), slog.String("state", g.state.String()), slog.Int("generation", int(g.generation))}
	attrs = append(attrs, cause.attrs()...)
	g.log(out, slog.LevelInfo, "rebalancing group", attrs...)
	g.addToRebalanceHistory(cause, at)
	g.transitionTo(classicPreparing, at)
	if !g.initialRebalance {
		if g.allJoined() {
			g.completeJoin(at, out)
		} else {
			g.setDeadline(g.rebalanceTimeout(), at)
		}
		return
	}
	// Start the initial delay. Members that join during it extend it, up to the rebalance timeout in total.
	g.newMemberAdded = false
	g.delayRemaining = max(g.rebalanceTimeout()-g.shard.cfg.InitialDelay, 0)
	g.setDeadline(g.shard.cfg.InitialDelay, at)
}

// completeJoin ends the join phase. It removes the dynamic members that have not rejoined;
// static members stay until their sessions expire. The remaining members form the next
// generation.
func (g *classicGroup) completeJoin(at Moment, out *Out) {
	// These flags apply only to the generation that ends: it was converted from a consumer group and had no leader, or
	// its static leader may have restarted without learning that it leads.
	g.downgraded, g.leaderActsAsFollower = false, false
	g.deadline = clock.Never
	late := g.removeFunc(func(m *classicMember) bool { return !m.deferredJoin.waiting && m.instanceID == nil })
	if len(late) > 0 {
		g.log(out, slog.LevelInfo, "removing members that did not rejoin within the rebalance timeout",
			slog.Int("members", len(late)), slog.String("member", late[0].id))
	}

	if len(g.members) == 0 {
		g.generation++
		g.protocol = ""
		g.leader = nil
		g.updateSubscribedTopics()
		g.transitionTo(classicEmpty, at)
		g.appendRecord(g.encodeRecord(), out)
		// Start the retention period of the group's offsets.
		g.shard.markEmpty(g.id, at)
		g.log(out, slog.LevelInfo, "group is empty", slog.Int("generation", int(g.generation)))
		return
	}
	if elected := g.electLeader(); !elected {
		// Only static members remain, and none has rejoined. Wait until one does, or their
		// sessions expire.
		g.setDeadline(g.rebalanceTimeout(), at)
		return
	}

	g.generation++
	g.protocol = g.selectProtocol()
	g.updateSubscribedTopics()
	g.transitionTo(classicCompleting, at)
	g.log(out, slog.LevelInfo, "group generation started", slog.Int("generation", int(g.generation)),
		slog.Int("members", len(g.members)), slog.String("protocol", g.protocol), slog.String("leader", g.leader.id))
	// Send the deferred JoinGroup responses. Every member must then send SyncGroup by the deadline.
	for _, m := range g.members {
		if m.deferredJoin.waiting {
			handle := m.deferredJoin
			m.deferredJoin = responseHandle{}
			g.awaitingJoin--
			const skipAssignment = false
			g.replyJoin(m, handle, skipAssignment, out)
		}
		m.isNew = false
		m.syncPending = true
		m.renewSession(at)
	}
	g.pendingSyncs = len(g.members)
	g.setDeadline(g.rebalanceTimeout(), at)
}

// electLeader ensures that the leader is a member that has rejoined. It returns false if there
// is no such member.
func (g *classicGroup) electLeader() bool {
	if g.leader.deferredJoin.waiting {
		return true
	}
	for _, m := range g.members {
		if m.deferredJoin.waiting {
			g.leader = m
			return true
		}
	}
	return false
}

// expireSync removes the members that have not sent SyncGroup in time, and starts a rebalance.
func (g *classicGroup) expireSync(at Moment, out *Out) {
	late := g.removeFunc(func(m *classicMember) bool { return m.syncPending })
	assert.That(len(late) > 0, "group: sync deadline without a pending member")
	cause := rebalanceCause{reason: "members timed out before SyncGroup"}
	if len(late) == 1 {
		cause = rebalanceCause{reason: "member timed out before SyncGroup", member: late[0]}
	}
	g.prepareRebalance(cause, at, out)
}
