package group

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/group/internal/task"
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
func (g *streamsGroup) renewDeadlines(m *streamsMember, at Moment) *streamsSession {
	sess := g.sessions[m.id]
	if sess == nil {
		sess = &streamsSession{}
		g.sessions[strings.Clone(m.id)] = sess
	}
	sess.expiresAt = at.Now.Add(g.durationSetting("streams.session.timeout.ms"))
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
func (g *streamsGroup) wakeBy(deadline clock.Instant, at Moment) {
	if deadline < g.timerAt {
		g.timerAt = min(deadline, at.Now.Add(maxTimerDelay))
		g.shard.timers.Add(g.timerAt, g)
	}
}

// fire removes the members whose deadlines have passed. Once their tombstones exceed a quarter of a
// batch, it leaves the rest to the next Wake.
func (g *streamsGroup) fire(s *Shard, at Moment, out *Out) {
	// Timers are not cancelled, so ignore one of a deleted group and one that wakeBy has superseded.
	if s.streams[g.id] != g || at.Now < g.timerAt {
		return
	}
	g.timerAt = clock.Never
	const tombstonesPerMember = 3
	var expired []*streamsMember
	var reason string
	nextDeadline := clock.Never // of the members that stay
	tombstoneBytes := 0
	for _, m := range g.members {
		sess := g.sessions[m.id]
		if at.Now < sess.deadline() || tombstoneBytes > s.cfg.MaxRecordBytes/4 {
			nextDeadline = min(nextDeadline, max(sess.deadline(), at.Now+1))
			continue
		}
		tombstoneBytes += tombstonesPerMember * (singleRecordBatchOverhead + len(g.id) + len(m.id))
		reason = "member session expired"
		if at.Now < sess.expiresAt {
			reason = "member did not revoke tasks within the rebalance timeout"
		}
		g.log(out, slog.LevelInfo, reason,
			slog.String("member", m.id), slog.String("client", m.clientID), slog.String("host", m.clientHost), slog.Int("epoch", int(m.Epoch)))
		expired = append(expired, m)
	}
	g.wakeBy(nextDeadline, at)
	switch len(expired) {
	case 0:
		return
	case 1:
		g.addToRebalanceHistory(reason, expired[0], at)
	default:
		g.addToRebalanceHistory(fmt.Sprintf("%s, and %d more", reason, len(expired)-1), nil, at)
	}
	g.removeMembers(expired, at, out)
}

// removeMembers increments the group epoch and removes members. The next heartbeat computes the new target
// assignment.
func (g *streamsGroup) removeMembers(removed []*streamsMember, at Moment, out *Out) {
	next := g.streamsEpoch
	next.epoch++
	g.write(streamsEpochKey, "", next.encode(), out)
	for _, m := range removed {
		g.tombstoneMember(m.id, out)
		delete(g.sessions, m.id)
	}
	if slices.ContainsFunc(removed, func(m *streamsMember) bool { return m.endpoint != nil }) {
		g.endpointEpoch++ // the group's list of endpoints for interactive queries has changed
	}
	g.endShutdownIfLast(removed...) // a request to shut down the application ends with its last running member
	// g.members still includes the removed members, until the records are replayed.
	if len(removed) == len(g.members) {
		g.write(streamsTargetEpochKey, "", encodeEpochValue(next.epoch), out) // an empty group needs no assignment
		g.shard.markEmpty(g.id, at)
	}
}
