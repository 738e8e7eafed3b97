package share

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/group/internal/shard"
)

// shareSession holds the deadline of a share group's member.
type shareSession struct {
	expiresAt clock.Instant
	timerAt   clock.Instant // when the session's current timer fires; any other is superseded
}

// extendSession restarts a member's session timeout.
func (g *group) extendSession(id string, at shard.Moment) {
	sess := g.sessions[id]
	if sess == nil {
		sess = &shareSession{timerAt: clock.Never}
		g.sessions[id] = sess
	}
	sess.expiresAt = at.Now.Add(g.DurationSetting("share.session.timeout.ms"))
	g.scheduleExpiry(id, sess)
}

// scheduleExpiry adds a timer, unless the current one fires by the session's deadline.
func (g *group) scheduleExpiry(id string, sess *shareSession) {
	if sess.timerAt <= sess.expiresAt {
		return
	}
	sess.timerAt = sess.expiresAt
	g.Shard.Timers.Add(sess.timerAt, shard.Operation(func(at shard.Moment, out *shard.Out) {
		switch {
		case g.sessions[id] != sess || at.Now < sess.timerAt: // the member is gone, or this timer is superseded
		case at.Now < sess.expiresAt: // a heartbeat has extended the session
			sess.timerAt = clock.Never
			g.scheduleExpiry(id, sess)
		default:
			g.removeMember(id, "member session expired", at, out)
		}
	}))
}
