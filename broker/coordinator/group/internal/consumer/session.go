package consumer

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
)

// revocation is what a member's RevokeDeadline applies to.
type revocation struct {
	epoch      int32
	partitions partset.Set
}

// sessionTimeout returns m's session timeout. Only a classic member chooses its own.
func (g *group) sessionTimeout(m *member) time.Duration {
	if m.classic != nil {
		return time.Duration(m.classic.sessionTimeoutMillis) * time.Millisecond
	}
	return g.durationOverride("consumer.session.timeout.ms", g.Shard.Config.ConsumerSession)
}

// renewDeadlines renews m's session, and starts or cancels its revocation deadline.
func (g *group) renewDeadlines(m *member, at shard.EventTime) {
	sess := g.sessions.Open(m.id)
	switch {
	// Only a member of the consumer protocol that has partitions to revoke has this deadline.
	case m.classic != nil || m.State != reconcile.Unrevoked:
		sess.RevokeDeadline = clock.Never
	case sess.RevokeDeadline == clock.Never || sess.Data.epoch != m.Epoch || !sess.Data.partitions.Equal(m.Revoking):
		// This is a new revocation, which gets the full timeout.
		sess.RevokeDeadline = g.Shard.MemberDeadline(m.rebalanceTimeout(), at)
		sess.Data = revocation{m.Epoch, m.Revoking}
	}
	sess.Renew(g.sessionTimeout(m), at)
}

func (m *member) rebalanceTimeout() time.Duration {
	return max(0, time.Duration(m.rebalanceTimeoutMillis)*time.Millisecond)
}

func (g *group) Identify(id string) (shard.Identity, int32, bool) {
	if m := g.membersByID[id]; m != nil && g.groups.ByID[g.ID] == g {
		return m.identity(), m.Epoch, true
	}
	return shard.Identity{}, 0, false
}

func (g *group) Expire(ids []string, cause wire.Rebalance, at shard.EventTime, out *shard.Output) {
	var removed []*member
	for _, id := range ids {
		removed = append(removed, g.membersByID[id])
	}
	g.AddRebalance(cause, g.epoch, at)
	g.fenceMembers(removed, at, out)
}
