package group

import (
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// touch gives a member a session from now on.
func (s *Shard) touch(m *classicMember, at Moment) { s.expect(m, m.session, at) }

// expect makes a member expire unless it is heard of within d. Mostly the timer that the
// member has is early enough, and this costs nothing.
func (s *Shard) expect(m *classicMember, d time.Duration, at Moment) {
	m.deadline = at.Now.Add(d)
	if m.deadline < m.armed {
		s.arm(m, at)
	}
}

func (s *Shard) arm(m *classicMember, at Moment) {
	m.armed = min(m.deadline, at.Now.Add(lookAgain))
	s.timer.Add(m.armed, m)
}

// due is called when a timer of the member comes out. One that is not the last that was
// put in comes out before armed, or the member would have expired.
func (m *classicMember) due(s *Shard, at Moment, out *Out) {
	switch {
	case m.gone || at.Now < m.armed:
		return
	case at.Now < m.deadline:
		s.arm(m, at)
		return
	}
	m.armed = clock.Never
	if !m.fresh && (m.join.waits || m.sync.waits) {
		return // the answer begins a session
	}
	g := m.group
	if m.pending {
		g.log(out, slog.LevelDebug, "pending member id expired", slog.String("member", m.id))
		g.remove(m)
		if g.state == classicPreparing {
			s.maybeComplete(g, at, out)
		}
	} else {
		s.drop(m, out)
		s.dropped(g, why{reason: "member session expired", who: m}, at, out)
	}
	s.settle(g)
}

// drop takes a member out, and answers what it waits for. The group is to be asked
// whether that changes something.
func (s *Shard) drop(m *classicMember, out *Out) {
	m.answerJoin("", wire.ErrUnknownMember, out)
	m.answerSync(wire.ErrUnknownMember, out)
	m.group.remove(m)
}

// dropped goes on after a member was taken out.
func (s *Shard) dropped(g *classic, w why, at Moment, out *Out) {
	switch g.state {
	case classicCompleting, classicStable:
		s.prepareRebalance(g, w, at, out)
	case classicPreparing:
		g.log(out, slog.LevelInfo, w.reason, w.attrs()...)
		s.maybeComplete(g, at, out)
	}
}

// lasts lets the group's state end after d.
func (s *Shard) lasts(g *classic, d time.Duration, at Moment) {
	g.deadline = at.Now.Add(d)
	if g.deadline < g.armed {
		s.armGroup(g, at)
	}
}

func (s *Shard) armGroup(g *classic, at Moment) {
	g.armed = min(g.deadline, at.Now.Add(lookAgain))
	s.timer.Add(g.armed, g)
}

// due is called when a timer of the group comes out; see classicMember.due.
func (g *classic) due(s *Shard, at Moment, out *Out) {
	if s.classic[g.id] != g || at.Now < g.armed {
		return
	}
	g.armed = clock.Never
	switch {
	case g.deadline == clock.Never:
		return
	case at.Now < g.deadline:
		s.armGroup(g, at)
		return
	}
	g.deadline = clock.Never
	switch {
	case g.state == classicPreparing && g.initial:
		s.initialDelayOver(g, at, out)
	case g.state == classicPreparing:
		s.completeJoin(g, at, out)
	default:
		s.expireSync(g, at, out)
	}
	s.settle(g)
}

// initialDelayOver ends the join of a new group's first members, or waits on if there came
// more of them, for at most the rebalance timeout in all.
//
// Source: KIP-134.
func (s *Shard) initialDelayOver(g *classic, at Moment, out *Out) {
	if !g.grew || g.left == 0 {
		s.completeJoin(g, at, out)
		return
	}
	g.grew = false
	more := min(s.cfg.InitialDelay, g.left)
	g.left -= more
	s.lasts(g, more, at)
}

// emptyCheck is when groups are looked for that nobody is in and that have committed
// nothing.
type emptyCheck struct{}

func (s *Shard) lookForEmpty() time.Duration { return max(s.cfg.RetentionCheck, time.Second) }

func (emptyCheck) due(s *Shard, at Moment, out *Out) {
	if s.postponed(emptyCheck{}, at) {
		return
	}
	var ids []string
	for id, g := range s.classic { //pawl:unordered sorted below
		if g.state == classicEmpty && len(g.byID) == 0 && !s.hasOffsets(id) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	// Half a batch at a time: others have things to append, too.
	wait, size := s.lookForEmpty(), 0
	for i, id := range ids {
		r := Record{Key: encodeClassicKey(id)}
		if size += r.bytesInBatch(); size > s.cfg.MaxRecordBytes/2 && i > 0 {
			wait = time.Second
			break
		}
		out.Records = append(out.Records, r)
	}
	s.timer.Add(at.Now.Add(wait), emptyCheck{})
}

// emptiedAt tells the offsets of a group since when it is empty.
func (s *Shard) emptiedAt(g *classic, at Moment) {
	if g.since != record.NoTimestamp {
		at.Wall, at.WallUnverified = g.since, false
	}
	s.emptied(g.id, at)
}
