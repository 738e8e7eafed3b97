package consumer

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/group/internal/shard"
)

// session holds the deadlines of a consumer group's member, which is removed when any of them
// passes. A deadline that does not apply is Never.
type session struct {
	groups            *Groups
	groupID, memberID string

	// expiresAt is the end of the session timeout.
	expiresAt clock.Instant
	// revokeDeadline is when a member of the consumer protocol must have revoked the partitions
	// in revoking, which it was asked to do at revokeEpoch.
	revokeDeadline clock.Instant
	revokeEpoch    int32
	revoking       partset.Set
	// joinDeadline is when a classic member that was told to rejoin must have sent JoinGroup, and
	// syncDeadline when one that has joined must have sent SyncGroup.
	joinDeadline, syncDeadline clock.Instant

	// timerAt is when the session's current timer fires. Any other timer is superseded.
	timerAt clock.Instant
	// newestConn is the highest id of a connection on which the member has joined or changed. A join that
	// arrives on an older connection may be a delayed duplicate.
	newestConn uint64
}

// deadline returns the earliest of the session's deadlines.
func (sess *session) deadline() clock.Instant {
	return min(sess.expiresAt, sess.revokeDeadline, sess.joinDeadline, sess.syncDeadline)
}

// session returns a member's session, and creates it if necessary. The member's records need
// not have been replayed yet.
func (g *group) session(id string) *session {
	sess := g.sessions[id]
	if sess == nil {
		sess = &session{
			groups:         g.groups,
			groupID:        g.ID,
			memberID:       id,
			expiresAt:      clock.Never,
			revokeDeadline: clock.Never,
			joinDeadline:   clock.Never,
			syncDeadline:   clock.Never,
			timerAt:        clock.Never,
		}
		g.sessions[id] = sess
	}
	return sess
}

// extendSession restarts m's session timeout. The existing timer is usually early enough, so
// the heap rarely changes.
func (g *group) extendSession(sess *session, m *member, at shard.Moment) {
	sess.expiresAt = at.Now.Add(g.sessionTimeout(m))
	g.scheduleSessionTimer(sess, at)
}

// scheduleSessionTimer adds a timer unless the current one fires by the session's deadline. The timer is at most
// MaxTimerDelay ahead, so that those of removed members do not accumulate.
func (g *group) scheduleSessionTimer(sess *session, at shard.Moment) {
	if d := sess.deadline(); d < sess.timerAt {
		sess.timerAt = min(d, at.Now.Add(shard.MaxTimerDelay))
		g.Shard.Timers.Add(sess.timerAt, sess)
	}
}

// sessionTimeout returns m's session timeout. Only a classic member chooses its own.
func (g *group) sessionTimeout(m *member) time.Duration {
	if m.classic != nil {
		return time.Duration(m.classic.sessionTimeoutMillis) * time.Millisecond
	}
	return g.durationOverride("consumer.session.timeout.ms", g.Shard.Config.ConsumerSession)
}

// renewDeadlines renews m's session, and starts or cancels its revocation deadline.
func (g *group) renewDeadlines(m *member, at shard.Moment) {
	sess := g.session(m.id)
	switch {
	// Only a member of the consumer protocol that has partitions to revoke has this deadline.
	case m.classic != nil || m.State != reconcile.Unrevoked:
		sess.revokeDeadline = clock.Never
	case sess.revokeDeadline == clock.Never || sess.revokeEpoch != m.Epoch || !sess.revoking.Equal(m.Revoking):
		// This is a new revocation, which gets the full timeout.
		sess.revokeDeadline = at.Now.Add(m.rebalanceTimeout())
		sess.revokeEpoch = m.Epoch
		sess.revoking = m.Revoking
	}
	g.extendSession(sess, m, at)
}

func (m *member) rebalanceTimeout() time.Duration {
	return max(0, time.Duration(m.rebalanceTimeoutMillis)*time.Millisecond)
}

// Fire expires members if one of the session's deadlines has passed.
func (sess *session) Fire(at shard.Moment, out *shard.Out) {
	g := sess.groups.ByID[sess.groupID]
	// Timers cannot be cancelled. Ignore this one if its session has ended or another timer supersedes it.
	if g == nil || g.sessions[sess.memberID] != sess || at.Now < sess.timerAt {
		return
	}
	sess.timerAt = clock.Never
	if g.membersByID[sess.memberID] == nil {
		delete(g.sessions, sess.memberID) // the member's records were never replayed
		return
	}
	if at.Now < sess.deadline() {
		g.scheduleSessionTimer(sess, at)
		return
	}
	g.expireMembers(at, out)
}

// expireMembers removes the group's members whose deadlines have passed. It removes them
// together, because no record is replayed before Wake returns, so separate removals would each
// see the old group.
func (g *group) expireMembers(at shard.Moment, out *shard.Out) {
	const tombstonesPerMember = 3
	size := shard.BatchBytes(out.Records)
	var removed []*member
	for _, m := range g.members {
		sess := g.sessions[m.id]
		if sess == nil || at.Now < sess.deadline() {
			continue
		}
		// A key has the two ids and 6 bytes of version and lengths.
		keyBytes := len(g.ID) + len(m.id) + 6
		size += tombstonesPerMember * (shard.SingleRecordBatchOverhead + keyBytes)
		// Leave the member to the next Wake if this one has too many records, or more than half a batch of
		// bytes. The byte limit does not apply to the first records, so that expiry always makes progress.
		tooManyRecords := len(out.Records)+tombstonesPerMember*len(removed) > shard.MaxExpiryRecords
		isFirst := len(out.Records) == 0 && len(removed) == 0
		tooManyBytes := size > g.Shard.Config.MaxRecordBytes/2 && !isFirst
		if tooManyRecords || tooManyBytes {
			sess.timerAt = at.Now + 1
			g.Shard.Timers.Add(sess.timerAt, sess)
			continue
		}
		sess.timerAt = clock.Never // supersedes the session's timers
		removed = append(removed, m)
		g.Log(out, slog.LevelInfo, sess.expiryReason(at),
			slog.String("member", m.id), slog.String("client", m.clientID), slog.String("host", m.clientHost), slog.Int("epoch", int(m.Epoch)))
	}
	if len(removed) == 0 {
		return
	}
	cause := removed[0].identity()
	reason := g.sessions[cause.Member].expiryReason(at)
	if len(removed) > 1 {
		reason = fmt.Sprintf("%s, and %d more", reason, len(removed)-1)
		cause = shard.Identity{}
	}
	g.AddRebalance(cause.Cause(reason), g.epoch, at)
	g.fenceMembers(removed, at, out)
	for _, m := range removed {
		delete(g.sessions, m.id)
	}
}

func (sess *session) expiryReason(at shard.Moment) string {
	switch {
	case at.Now >= sess.expiresAt:
		return "member session expired"
	case at.Now >= sess.revokeDeadline:
		return "member did not revoke partitions within the rebalance timeout"
	case at.Now >= sess.joinDeadline:
		return "member did not rejoin within the rebalance timeout"
	}
	return "member timed out before SyncGroup"
}
