package streams

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/group/internal/format"
	"github.com/pawlbroker/pawl/broker/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/group/internal/task"
	"github.com/pawlbroker/pawl/broker/wire"
)

// streamsSession is the transient state of a streams group's member.
type streamsSession struct {
	expiresAt clock.Instant // the end of the session timeout
	// revokeDeadline is when the member must have revoked the tasks in revoking, or Never.
	revokeDeadline clock.Instant
	revoking       task.Set
	newestConn     uint64 // the highest id of a connection that the member has used

	// offsets and endOffsets are the member's last report of how far its local state has followed the changelogs.
	offsets, endOffsets []kmsg.TaskOffset
}

func (sess *streamsSession) deadline() clock.Instant { return min(sess.expiresAt, sess.revokeDeadline) }

// renewDeadlines renews m's session, which it creates if necessary, and starts or cancels its revocation
// deadline. m's records need not have been replayed yet.
func (g *group) renewDeadlines(m *member, at shard.Moment) *streamsSession {
	sess := g.sessions[m.id]
	if sess == nil {
		sess = &streamsSession{}
		g.sessions[strings.Clone(m.id)] = sess
	}
	sess.expiresAt = at.Now.Add(g.DurationSetting("streams.session.timeout.ms"))
	switch {
	case m.State != reconcile.Unrevoked:
		sess.revokeDeadline = clock.Never
	case !sess.revoking.Equal(m.Revoking): // a new revocation gets the full timeout
		sess.revokeDeadline = at.Now.Add(max(0, time.Duration(m.rebalanceTimeoutMillis)*time.Millisecond))
	}
	sess.revoking = m.Revoking
	g.wakeBy(sess.deadline(), at)
	return sess
}

// wakeBy makes the group's timer fire no later than deadline. The group has one timer for all its sessions.
func (g *group) wakeBy(deadline clock.Instant, at shard.Moment) {
	if deadline < g.timerAt {
		g.timerAt = min(deadline, at.Now.Add(shard.MaxTimerDelay))
		g.Shard.Timers.Add(g.timerAt, g)
	}
}

// Fire removes the members whose deadlines have passed. Once their tombstones exceed a quarter of a
// batch, it leaves the rest to the next Wake.
func (g *group) Fire(at shard.Moment, out *shard.Out) {
	// Timers are not cancelled, so ignore one of a deleted group and one that wakeBy has superseded.
	if g.groups.ByID[g.ID] != g || at.Now < g.timerAt {
		return
	}
	g.timerAt = clock.Never
	const tombstonesPerMember = 3
	var expired []*member
	var reason string
	nextDeadline := clock.Never // of the members that stay
	tombstoneBytes := 0
	for _, m := range g.members {
		sess := g.sessions[m.id]
		if at.Now < sess.deadline() || tombstoneBytes > g.Shard.Config.MaxRecordBytes/4 {
			nextDeadline = min(nextDeadline, max(sess.deadline(), at.Now+1))
			continue
		}
		tombstoneBytes += tombstonesPerMember * (shard.SingleRecordBatchOverhead + len(g.ID) + len(m.id))
		reason = "member session expired"
		if at.Now < sess.expiresAt {
			reason = "member did not revoke tasks within the rebalance timeout"
		}
		g.Log(out, slog.LevelInfo, reason,
			slog.String("member", m.id), slog.String("client", m.clientID), slog.String("host", m.clientHost), slog.Int("epoch", int(m.Epoch)))
		expired = append(expired, m)
	}
	g.wakeBy(nextDeadline, at)
	switch len(expired) {
	case 0:
		return
	case 1:
		g.AddRebalance(expired[0].identity().Cause(reason), g.epoch, at)
	default:
		g.AddRebalance(wire.Rebalance{Reason: fmt.Sprintf("%s, and %d more", reason, len(expired)-1)}, g.epoch, at)
	}
	g.removeMembers(expired, at, out)
}

// removeMembers increments the group epoch and removes members. The next heartbeat computes the new target
// assignment.
func (g *group) removeMembers(removed []*member, at shard.Moment, out *shard.Out) {
	next := g.groupEpoch
	next.epoch++
	g.Write(format.StreamsEpoch, "", next.encode(), out)
	for _, m := range removed {
		g.tombstoneMember(m.id, out)
		delete(g.sessions, m.id)
	}
	if slices.ContainsFunc(removed, func(m *member) bool { return m.endpoint != nil }) {
		g.endpointEpoch++ // the group's list of endpoints for interactive queries has changed
	}
	g.endShutdownIfLast(removed...) // a request to shut down the application ends with its last running member
	// g.members still includes the removed members, until the records are replayed.
	if len(removed) == len(g.members) {
		g.Write(format.StreamsTargetEpoch, "", format.EncodeEpochValue(next.epoch), out) // an empty group needs no assignment
		g.Shard.Offsets.MarkEmpty(g.ID, at)
	}
}
