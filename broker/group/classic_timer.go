package group

import (
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file has the timers of classic groups: member sessions, rebalance deadlines and the deletion of
// empty groups. A timer cannot be cancelled. Instead, its owner keeps the real deadline and the time of
// its current timer (timerAt), and checks both when a timer fires.

// renewSession restarts m's session timeout.
func (m *classicMember) renewSession(at Moment) { m.expireAfter(m.sessionTimeout, at) }

// expireAfter sets m's deadline to d from now. The member's existing timer is usually early
// enough, so the heap rarely changes.
func (m *classicMember) expireAfter(d time.Duration, at Moment) {
	m.deadline = at.Now.Add(d)
	if m.deadline < m.timerAt {
		m.scheduleTimer(at)
	}
}

// scheduleTimer adds a timer for m's deadline, but at most maxTimerDelay ahead, so that the timers of
// removed members leave the heap soon. fire adds the next one if the deadline is later.
func (m *classicMember) scheduleTimer(at Moment) {
	m.timerAt = min(m.deadline, at.Now.Add(maxTimerDelay))
	m.group.shard.timers.Add(m.timerAt, m)
}

// fire expires the member if its deadline has passed. A timer that fires before timerAt has been
// superseded, and is ignored.
func (m *classicMember) fire(_ *Shard, at Moment, out *Out) {
	switch {
	case m.removed || at.Now < m.timerAt:
		return
	case at.Now < m.deadline:
		m.scheduleTimer(at)
		return
	}
	m.timerAt = clock.Never
	// A member cannot send heartbeats while its JoinGroup or SyncGroup is deferred, so it does not expire.
	// A new member does: its client does not know its id yet, and may have retried as another member.
	if !m.isNew && (m.deferredJoin.waiting || m.deferredSync.waiting) {
		return // the response will renew the session
	}
	g := m.group
	if m.pending {
		// The client was given this id but never joined with it (KIP-394). The join phase may have been
		// waiting for it.
		g.log(out, slog.LevelDebug, "pending member id expired", slog.String("member", m.id))
		g.remove(m)
		if g.state == classicPreparing {
			g.maybeCompleteJoin(at, out)
		}
	} else {
		m.evict(out)
		g.memberRemoved(rebalanceCause{reason: "member session expired", member: m}, at, out)
	}
	g.removeIfUnused()
}

// evict fails m's deferred requests and removes it. The caller must then call memberRemoved.
func (m *classicMember) evict(out *Out) {
	m.failPendingJoin("", wire.ErrUnknownMember, out)
	m.failDeferredSync(wire.ErrUnknownMember, out)
	m.group.remove(m)
}

// memberRemoved starts a rebalance after a member was removed, or tries to complete the one in
// progress.
func (g *classicGroup) memberRemoved(cause rebalanceCause, at Moment, out *Out) {
	switch g.state {
	case classicCompleting, classicStable:
		g.prepareRebalance(cause, at, out)
	case classicPreparing:
		g.log(out, slog.LevelInfo, cause.reason, cause.attrs()...)
		g.maybeCompleteJoin(at, out)
	}
}

// setDeadline makes the group's current phase time out after d.
func (g *classicGroup) setDeadline(d time.Duration, at Moment) {
	g.deadline = at.Now.Add(d)
	if g.deadline < g.timerAt {
		g.scheduleTimer(at)
	}
}

func (g *classicGroup) scheduleTimer(at Moment) {
	g.timerAt = min(g.deadline, at.Now.Add(maxTimerDelay))
	g.shard.timers.Add(g.timerAt, g)
}

// fire ends the group's current phase if its deadline has passed. It ignores a superseded timer.
func (g *classicGroup) fire(s *Shard, at Moment, out *Out) {
	if s.classic[g.id] != g || at.Now < g.timerAt {
		return
	}
	g.timerAt = clock.Never
	switch {
	case g.deadline == clock.Never:
		return
	case at.Now < g.deadline:
		g.scheduleTimer(at)
		return
	}
	g.deadline = clock.Never
	switch {
	case g.state == classicPreparing && g.initialRebalance:
		g.initialDelayExpired(at, out)
	case g.state == classicPreparing:
		g.completeJoin(at, out)
	default:
		// Some members have not sent SyncGroup in time.
		g.expireSync(at, out)
	}
	g.removeIfUnused()
}

// initialDelayExpired ends the join phase of an initial rebalance. If members joined during the
// delay, it extends the delay instead, up to the rebalance timeout in total.
//
// Source: KIP-134.
func (g *classicGroup) initialDelayExpired(at Moment, out *Out) {
	if !g.newMemberAdded || g.delayRemaining == 0 {
		g.completeJoin(at, out)
		return
	}
	g.newMemberAdded = false
	extension := min(g.shard.cfg.InitialDelay, g.delayRemaining)
	g.delayRemaining -= extension
	g.setDeadline(extension, at)
}

// emptyClassicCheck is the periodic timer that deletes classic groups without members and
// offsets.
type emptyClassicCheck struct{}

// emptyCheckInterval returns the interval between the checks for empty groups.
func (s *Shard) emptyCheckInterval() time.Duration { return max(s.cfg.RetentionCheck, time.Second) }

func (emptyClassicCheck) fire(s *Shard, at Moment, out *Out) {
	// Like the expiry of offsets, this check is rescheduled while the node cannot trust its wall clock.
	if s.postponeIfClockUnverified(emptyClassicCheck{}, at) {
		return
	}
	var ids []string
	for id, g := range s.classic { //pawl:unordered sorted below
		if g.state == classicEmpty && len(g.membersByID) == 0 && !s.hasOffsets(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	// Use at most half a batch, to leave room for the records of other timers.
	wait := s.emptyCheckInterval()
	size := 0
	for i, id := range ids {
		// A record without a value is a tombstone. If it does not fit, the check continues in a second.
		r := Record{Key: encodeClassicKey(id)}
		size += r.maxSizeAsBatch()
		if size > s.cfg.MaxRecordBytes/2 && i > 0 {
			wait = time.Second
			break
		}
		out.Records = append(out.Records, r)
	}
	s.timers.Add(at.Now.Add(wait), emptyClassicCheck{})
}

// restoreEmptySince starts the retention of a loaded empty group's offsets at the time in its
// record, or now if the record has none.
func (g *classicGroup) restoreEmptySince(at Moment) {
	if g.stateTimestamp != record.NoTimestamp {
		at = Moment{Now: at.Now, Wall: g.stateTimestamp}
	}
	g.shard.markEmpty(g.id, at)
}
