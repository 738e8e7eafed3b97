package group

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

// shareSession holds the deadline of a share group's member.
type shareSession struct {
	expiresAt clock.Instant
	timerAt   clock.Instant // when the session's current timer fires; any other is superseded
}

// shareDuration returns a setting that is given in milliseconds: the group's own value, or else the broker's.
func (s *Shard) shareDuration(group, name string) time.Duration {
	return s.durationOverride(group, name, time.Duration(s.cfg.Broker.Int("group."+name))*time.Millisecond)
}

// extendSession restarts a member's session timeout.
func (g *shareGroup) extendSession(id string, at Moment) {
	sess := g.sessions[id]
	if sess == nil {
		sess = &shareSession{timerAt: clock.Never}
		g.sessions[id] = sess
	}
	sess.expiresAt = at.Now.Add(g.shard.shareDuration(g.id, "share.session.timeout.ms"))
	g.scheduleExpiry(id, sess)
}

// scheduleExpiry adds a timer, unless the current one fires by the session's deadline.
func (g *shareGroup) scheduleExpiry(id string, sess *shareSession) {
	if sess.timerAt <= sess.expiresAt {
		return
	}
	sess.timerAt = sess.expiresAt
	g.shard.timers.Add(sess.timerAt, operation(func(at Moment, out *Out) {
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
