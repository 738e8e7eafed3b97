package classic

import (
	"log/slog"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

func (m *member) renewSession(at shard.EventTime) { m.expireAfter(m.SessionTimeout, at) }

func (m *member) expireAfter(d time.Duration, at shard.EventTime) {
	m.deadline = m.group.Shard.MemberDeadline(d, at)
	m.alarm.Set(m.group.Shard, m, m.deadline, at)
}

// Fire expires the member if its deadline has passed.
func (m *member) Fire(at shard.EventTime, out *shard.Output) {
	switch {
	case m.removed || !m.alarm.Take(at):
		return
	case at.Now < m.deadline:
		m.alarm.Set(m.group.Shard, m, m.deadline, at)
		return
	}
	// A member cannot send heartbeats while its JoinGroup or SyncGroup is deferred, so it does not expire.
	// A new member does: its client does not know its id yet, and may have retried as another member.
	if !m.isNew && (m.deferredJoin.waiting || m.deferredSync.waiting) {
		return // the response will renew the session
	}
	g := m.group
	if m.pending {
		// The client was given this id but never joined with it (KIP-394). The join phase may have been
		// waiting for it.
		g.Log(out, slog.LevelDebug, "pending member id expired", slog.String("member", m.ID))
		g.remove(m)
		if g.state == statePreparing {
			g.maybeCompleteJoin(at, out)
		}
	} else {
		m.evict(out)
		g.memberRemoved(rebalanceCause{reason: "member session expired", member: m}, at, out)
	}
	g.removeIfUnused()
}

// evict fails m's deferred requests and removes it. The caller must then call memberRemoved.
func (m *member) evict(out *shard.Output) {
	m.failPendingJoin("", wire.ErrUnknownMember, out)
	m.failDeferredSync(wire.ErrUnknownMember, out)
	m.group.remove(m)
}

// memberRemoved starts a rebalance after a member was removed, or tries to complete the one in
// progress.
func (g *Group) memberRemoved(cause rebalanceCause, at shard.EventTime, out *shard.Output) {
	switch g.state {
	case stateCompleting, stateStable:
		g.prepareRebalance(cause, at, out)
	case statePreparing:
		g.Log(out, slog.LevelInfo, cause.reason, cause.attrs()...)
		g.maybeCompleteJoin(at, out)
	}
}

// setDeadline makes the group's current phase time out after d.
func (g *Group) setDeadline(d time.Duration, at shard.EventTime) {
	g.deadline = g.Shard.MemberDeadline(d, at)
	if g.initialRebalance { // the initial delay removes no owner of partitions
		g.deadline = at.Now.Add(d)
	}
	g.alarm.Set(g.Shard, g, g.deadline, at)
}

// Fire ends the group's current phase if its deadline has passed.
func (g *Group) Fire(at shard.EventTime, out *shard.Output) {
	if g.groups.ByID[g.ID] != g || !g.alarm.Take(at) {
		return
	}
	if at.Now < g.deadline {
		g.alarm.Set(g.Shard, g, g.deadline, at)
		return
	}
	g.deadline = clock.Never
	switch {
	case g.state == statePreparing && g.initialRebalance:
		g.initialDelayExpired(at, out)
	case g.state == statePreparing:
		g.completeJoin(at, out)
	default:
		g.expireSync(at, out)
	}
	g.removeIfUnused()
}

// initialDelayExpired ends the join phase of an initial rebalance. If members joined during the
// delay, it extends the delay instead, up to the rebalance timeout in total.
//
// Source: KIP-134.
func (g *Group) initialDelayExpired(at shard.EventTime, out *shard.Output) {
	if !g.newMemberAdded || g.delayRemaining == 0 {
		g.completeJoin(at, out)
		return
	}
	g.newMemberAdded = false
	extension := min(g.Shard.Config.InitialDelay, g.delayRemaining)
	g.delayRemaining -= extension
	g.setDeadline(extension, at)
}

// restoreEmptySince starts the retention of a loaded empty group's offsets at the time in its
// record, or now if the record has none.
func (g *Group) restoreEmptySince(at shard.EventTime) {
	if g.stateTimestamp != record.NoTimestamp {
		at = shard.EventTime{Now: at.Now, Wall: g.stateTimestamp}
	}
	g.Shard.Offsets.MarkEmpty(g.ID, at)
}
