package group

import (
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// renewSession restarts m's session timeout.
func (s *Shard) renewSession(m *classicMember, at Moment) { s.expireAfter(m, m.sessionTimeout, at) }

// expireAfter sets m's deadline to d from now. The member's existing timer is usually early
// enough, so the heap rarely changes.
func (s *Shard) expireAfter(m *classicMember, d time.Duration, at Moment) {
	m.deadline = at.Now.Add(d)
	if m.deadline < m.timerAt {
		s.scheduleMemberTimer(m, at)
	}
}

func (s *Shard) scheduleMemberTimer(m *classicMember, at Moment) {
	m.timerAt = min(m.deadline, at.Now.Add(maxTimerDelay))
	s.timer.Add(m.timerAt, m)
}

// due expires the member if its deadline has passed. A timer that fires before timerAt has been
// superseded, and is ignored.
func (m *classicMember) due(s *Shard, at Moment, out *Out) {
	switch {
	case m.removed || at.Now < m.timerAt:
		return
	case at.Now < m.deadline:
		s.scheduleMemberTimer(m, at)
		return
	}
	m.timerAt = clock.Never
	if !m.isNew && (m.join.waiting || m.sync.waiting) {
		return // the response will renew the session
	}
	g := m.group
	if m.pending {
		g.log(out, slog.LevelDebug, "pending member id expired", slog.String("member", m.id))
		g.remove(m)
		if g.state == classicPreparing {
			s.maybeCompleteJoin(g, at, out)
		}
	} else {
		s.evict(m, out)
		s.memberRemoved(g, rebalanceCause{reason: "member session expired", member: m}, at, out)
	}
	s.dropIfUnused(g)
}

// evict fails m's deferred requests and removes it. The caller must then call memberRemoved.
func (s *Shard) evict(m *classicMember, out *Out) {
	m.failPendingJoin("", wire.ErrUnknownMember, out)
	m.failPendingSync(wire.ErrUnknownMember, out)
	m.group.remove(m)
}

// memberRemoved starts a rebalance after a member was removed, or tries to complete the one in
// progress.
func (s *Shard) memberRemoved(g *classic, cause rebalanceCause, at Moment, out *Out) {
	switch g.state {
	case classicCompleting, classicStable:
		s.prepareRebalance(g, cause, at, out)
	case classicPreparing:
		g.log(out, slog.LevelInfo, cause.reason, cause.attrs()...)
		s.maybeCompleteJoin(g, at, out)
	}
}

// setDeadline makes the group's current phase time out after d.
func (s *Shard) setDeadline(g *classic, d time.Duration, at Moment) {
	g.deadline = at.Now.Add(d)
	if g.deadline < g.timerAt {
		s.scheduleGroupTimer(g, at)
	}
}

func (s *Shard) scheduleGroupTimer(g *classic, at Moment) {
	g.timerAt = min(g.deadline, at.Now.Add(maxTimerDelay))
	s.timer.Add(g.timerAt, g)
}

// due ends the group's current phase if its deadline has passed. See classicMember.due.
func (g *classic) due(s *Shard, at Moment, out *Out) {
	if s.classic[g.id] != g || at.Now < g.timerAt {
		return
	}
	g.timerAt = clock.Never
	switch {
	case g.deadline == clock.Never:
		return
	case at.Now < g.deadline:
		s.scheduleGroupTimer(g, at)
		return
	}
	g.deadline = clock.Never
	switch {
	case g.state == classicPreparing && g.initialRebalance:
		s.initialDelayExpired(g, at, out)
	case g.state == classicPreparing:
		s.completeJoin(g, at, out)
	default:
		s.expireSync(g, at, out)
	}
	s.dropIfUnused(g)
}

// initialDelayExpired ends the join phase of an initial rebalance. If members joined during the
// delay, it extends the delay instead, up to the rebalance timeout in total.
//
// Source: KIP-134.
func (s *Shard) initialDelayExpired(g *classic, at Moment, out *Out) {
	if !g.newMemberAdded || g.delayRemaining == 0 {
		s.completeJoin(g, at, out)
		return
	}
	g.newMemberAdded = false
	more := min(s.cfg.InitialDelay, g.delayRemaining)
	g.delayRemaining -= more
	s.setDeadline(g, more, at)
}

// emptyClassicCheck is the periodic timer that deletes classic groups without members and
// offsets.
type emptyClassicCheck struct{}

// lookForEmpty returns the interval between the checks for empty groups.
func (s *Shard) lookForEmpty() time.Duration { return max(s.cfg.RetentionCheck, time.Second) }

func (emptyClassicCheck) due(s *Shard, at Moment, out *Out) {
	if s.postponed(emptyClassicCheck{}, at) {
		return
	}
	var ids []string
	for id, g := range s.classic { //pawl:unordered sorted below
		if g.state == classicEmpty && len(g.byID) == 0 && !s.hasOffsets(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	// Use at most half a batch, to leave room for the records of other timers.
	wait, size := s.lookForEmpty(), 0
	for i, id := range ids {
		r := Record{Key: encodeClassicKey(id)}
		if size += r.bytesInBatch(); size > s.cfg.MaxRecordBytes/2 && i > 0 {
			wait = time.Second
			break
		}
		out.Records = append(out.Records, r)
	}
	s.timer.Add(at.Now.Add(wait), emptyClassicCheck{})
}

// restoreEmptySince starts the retention of a loaded empty group's offsets at the time in its
// record, or now if the record has none.
func (s *Shard) restoreEmptySince(g *classic, at Moment) {
	if g.stateTimestamp != record.NoTimestamp {
		at.Wall, at.WallUnverified = g.stateTimestamp, false
	}
	s.markEmpty(g.id, at)
}
