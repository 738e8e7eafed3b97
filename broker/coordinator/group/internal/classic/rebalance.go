package classic

import (
	"log/slog"
	"strings"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
)

const maxClientReasonBytes = 255

// rebalanceCause says why a rebalance started.
type rebalanceCause struct {
	reason       string
	clientReason string  // given by the client (KIP-800), and truncated
	member       *member // the member that caused it, or nil
}

func (req JoinRequest) rebalanceCause(reason string, m *member) rebalanceCause {
	return rebalanceCause{reason: reason, clientReason: TruncateReason(req.Reason), member: m}
}

// TruncateReason returns a copy of at most maxClientReasonBytes of a client's reason.
func TruncateReason(reason *string) string {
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
		attrs = append(attrs, slog.String("member", m.ID), slog.String("client", m.ClientID), slog.String("host", m.ClientHost))
		if m.InstanceID != nil {
			attrs = append(attrs, slog.String("instance", *m.InstanceID))
		}
	}
	return attrs
}

func (g *Group) addToRebalanceHistory(cause rebalanceCause, at shard.EventTime) {
	r := wire.Rebalance{Reason: cause.reason, Said: cause.clientReason}
	if cause.member != nil {
		r.Member, r.Client, r.Host = cause.member.ID, cause.member.ClientID, cause.member.ClientHost
	}
	g.AddRebalance(r, g.generation, at)
}

// prepareRebalanceOrCompleteJoin starts a rebalance or, if one is in progress, tries to complete its join
// phase.
func (g *Group) prepareRebalanceOrCompleteJoin(cause rebalanceCause, at shard.EventTime, out *shard.Output) {
	if g.state != statePreparing {
		g.prepareRebalance(cause, at, out)
		return
	}
	g.maybeCompleteJoin(at, out)
}

// maybeCompleteJoin ends the join phase if every member has joined. An initial rebalance always
// waits for its delay.
func (g *Group) maybeCompleteJoin(at shard.EventTime, out *shard.Output) {
	if !g.initialRebalance && g.allJoined() {
		g.completeJoin(at, out)
	}
}

// prepareRebalance starts the join phase of a new generation.
func (g *Group) prepareRebalance(cause rebalanceCause, at shard.EventTime, out *shard.Output) {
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
	g.Log(out, slog.LevelInfo, "rebalancing group", attrs...)
	g.addToRebalanceHistory(cause, at)
	g.transitionTo(statePreparing, at)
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
	g.delayRemaining = max(g.rebalanceTimeout()-g.Shard.Config.InitialDelay, 0)
	g.setDeadline(g.Shard.Config.InitialDelay, at)
}

// completeJoin ends the join phase. It removes the dynamic members that have not rejoined;
// static members stay until their sessions expire. The remaining members form the next
// generation.
func (g *Group) completeJoin(at shard.EventTime, out *shard.Output) {
	g.downgraded, g.leaderActsAsFollower = false, false
	g.deadline = clock.Never
	late := g.removeFunc(func(m *member) bool { return !m.deferredJoin.waiting && m.InstanceID == nil })
	if len(late) > 0 {
		g.Log(out, slog.LevelInfo, "removing members that did not rejoin within the rebalance timeout",
			slog.Int("members", len(late)), slog.String("member", late[0].ID))
	}

	if len(g.members) == 0 {
		g.generation++
		g.protocol = ""
		g.leader = nil
		g.updateSubscribedTopics()
		g.transitionTo(stateEmpty, at)
		g.appendRecord(g.encodeRecord(), out)
		g.Shard.Offsets.MarkEmpty(g.ID, at)
		g.Log(out, slog.LevelInfo, "group is empty", slog.Int("generation", int(g.generation)))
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
	g.transitionTo(stateCompleting, at)
	g.Log(out, slog.LevelInfo, "group generation started", slog.Int("generation", int(g.generation)),
		slog.Int("members", len(g.members)), slog.String("protocol", g.protocol), slog.String("leader", g.leader.ID))
	for _, m := range g.members {
		if m.deferredJoin.waiting {
			handle := m.deferredJoin
			m.deferredJoin = ResponseHandle{}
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
func (g *Group) electLeader() bool {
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
func (g *Group) expireSync(at shard.EventTime, out *shard.Output) {
	late := g.removeFunc(func(m *member) bool { return m.syncPending })
	assert.That(len(late) > 0, "group: sync deadline without a pending member")
	cause := rebalanceCause{reason: "members timed out before SyncGroup"}
	if len(late) == 1 {
		cause = rebalanceCause{reason: "member timed out before SyncGroup", member: late[0]}
	}
	g.prepareRebalance(cause, at, out)
}
