package streams

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/session"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/task"
	"github.com/pawlbroker/pawl/broker/wire"
)

// sessionData is the transient state of a streams group's member.
type sessionData struct {
	revoking task.Set // what the RevokeDeadline applies to

	// offsets and endOffsets are the member's last report of how far its local state has followed the changelogs.
	offsets, endOffsets []kmsg.TaskOffset
}

// renewDeadlines renews m's session, which it creates if necessary, and starts or cancels its revocation
// deadline. m's records need not have been replayed yet.
func (g *group) renewDeadlines(m *member, at shard.EventTime) *session.Session[sessionData] {
	sess := g.sessions.Open(m.id)
	switch {
	case m.State != reconcile.Unrevoked:
		sess.RevokeDeadline = clock.Never
	case !sess.Data.revoking.Equal(m.Revoking): // a new revocation gets the full timeout
		sess.RevokeDeadline = g.Shard.MemberDeadline(max(0, time.Duration(m.rebalanceTimeoutMillis)*time.Millisecond), at)
	}
	sess.Data.revoking = m.Revoking
	sess.Renew(g.DurationSetting("streams.session.timeout.ms"), at)
	return sess
}

// removeMembers increments the group epoch and removes members. The next heartbeat computes the new target
// assignment.
func (g *group) removeMembers(removed []*member, at shard.EventTime, out *shard.Output) {
	next := g.groupEpoch
	next.epoch++
	g.Write(format.StreamsEpoch, "", next.encode(), out)
	for _, m := range removed {
		g.tombstoneMember(m.id, out)
		delete(g.sessions.ByMember, m.id)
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

func (g *group) Identify(id string) (shard.Identity, int32, bool) {
	if m := g.member(id); m != nil && g.groups.ByID[g.ID] == g {
		return m.identity(), m.Epoch, true
	}
	return shard.Identity{}, 0, false
}

func (g *group) Expire(ids []string, cause wire.Rebalance, at shard.EventTime, out *shard.Output) {
	var removed []*member
	for _, id := range ids {
		removed = append(removed, g.member(id))
	}
	g.AddRebalance(cause, g.epoch, at)
	g.removeMembers(removed, at, out)
}
