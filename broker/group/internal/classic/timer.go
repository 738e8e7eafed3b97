package classic

import (
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/group/internal/format"
	"github.com/pawlbroker/pawl/broker/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

func (m *member) renewSession(at shard.Moment) { m.expireAfter(m.SessionTimeout, at) }

// expireAfter sets m's deadline to d from now. The member's existing timer is usually early
// enough, so the heap rarely changes.
func (m *member) expireAfter(d time.Duration, at shard.Moment) {
	m.deadline = at.Now.Add(d)
	if m.deadline < m.timerAt {
		m.scheduleTimer(at)
	}
}

// scheduleTimer adds a timer for m's deadline, but at most MaxTimerDelay ahead, so that the timers of
// removed members leave the heap soon. fire adds the next one if the deadline is later.
func (m *member) scheduleTimer(at shard.Moment) {
	m.timerAt = min(m.deadline, at.Now.Add(shard.MaxTimerDelay))
	m.group.Shard.Timers.Add(m.timerAt, m)
}

// Fire expires the member if its deadline has passed. A timer that fires before timerAt has been
// superseded, and is ignored.
func (m *member) Fire(at shard.Moment, out *shard.Out) {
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
func (m *member) evict(out *shard.Out) {
	m.failPendingJoin("", wire.ErrUnknownMember, out)
	m.failDeferredSync(wire.ErrUnknownMember, out)
	m.group.remove(m)
}

// memberRemoved starts a rebalance after a member was removed, or tries to complete the one in
// progress.
func (g *Group) memberRemoved(cause rebalanceCause, at shard.Moment, out *shard.Out) {
	switch g.state {
	case stateCompleting, stateStable:
		g.prepareRebalance(cause, at, out)
	case statePreparing:
		g.Log(out, slog.LevelInfo, cause.reason, cause.attrs()...)
		g.maybeCompleteJoin(at, out)
	}
}

// setDeadline makes the group's current phase time out after d.
func (g *Group) setDeadline(d time.Duration, at shard.Moment) {
	g.deadline = at.Now.Add(d)
	if g.deadline < g.timerAt {
		g.scheduleTimer(at)
	}
}

func (g *Group) scheduleTimer(at shard.Moment) {
	g.timerAt = min(g.deadline, at.Now.Add(shard.MaxTimerDelay))
	g.Shard.Timers.Add(g.timerAt, g)
}

// Fire ends the group's current phase if its deadline has passed. It ignores a superseded timer.
func (g *Group) Fire(at shard.Moment, out *shard.Out) {
	if g.groups.ByID[g.ID] != g || at.Now < g.timerAt {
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
func (g *Group) initialDelayExpired(at shard.Moment, out *shard.Out) {
	if !g.newMemberAdded || g.delayRemaining == 0 {
		g.completeJoin(at, out)
		return
	}
	g.newMemberAdded = false
	extension := min(g.Shard.Config.InitialDelay, g.delayRemaining)
	g.delayRemaining -= extension
	g.setDeadline(extension, at)
}

// emptyClassicCheck is the periodic timer that deletes classic groups without members and
// offsets.
type emptyClassicCheck struct{ groups *Groups }

func (check emptyClassicCheck) Fire(at shard.Moment, out *shard.Out) {
	gs := check.groups
	if gs.shard.PostponeIfClockUnverified(emptyClassicCheck{gs}, at) {
		return
	}
	var ids []string
	for id, g := range gs.ByID { //pawl:unordered sorted below
		if g.state == stateEmpty && len(g.membersByID) == 0 && !gs.shard.Offsets.Has(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	// Use at most half a batch, to leave room for the records of other timers.
	wait := gs.shard.EmptyCheckInterval()
	size := 0
	for i, id := range ids {
		r := shard.NewRecord(format.ClassicGroup, id, "", nil)
		size += shard.BatchBytes([]shard.Record{r})
		if size > gs.shard.Config.MaxRecordBytes/2 && i > 0 {
			wait = time.Second
			break
		}
		out.Records = append(out.Records, r)
	}
	gs.shard.Timers.Add(at.Now.Add(wait), emptyClassicCheck{gs})
}

// restoreEmptySince starts the retention of a loaded empty group's offsets at the time in its
// record, or now if the record has none.
func (g *Group) restoreEmptySince(at shard.Moment) {
	if g.stateTimestamp != record.NoTimestamp {
		at = shard.Moment{Now: at.Now, Wall: g.stateTimestamp}
	}
	g.Shard.Offsets.MarkEmpty(g.ID, at)
}
