package group

import (
	"log/slog"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
)

const (
	keptRebalances = 5
	maxSaid        = 255 // bytes of a client's reason that are kept
)

// keep adds a rebalance to the last ones of a group, the first one first.
func keep(list []wire.Rebalance, r wire.Rebalance) []wire.Rebalance {
	if len(list) == keptRebalances {
		list = slices.Delete(list, 0, 1)
	}
	return append(list, r)
}

// why is the reason for a rebalance.
type why struct {
	reason string
	said   string
	who    *classicMember // or nil
}

func (a asks) why(reason string, m *classicMember) why {
	return why{reason, cut(a.Reason), m}
}

// cut is as much of a client's reason as is kept.
func cut(said *string) string {
	if said == nil {
		return ""
	}
	return strings.ToValidUTF8(strings.Clone((*said)[:min(len(*said), maxSaid)]), "")
}

func (w why) attrs() (attrs []slog.Attr) {
	if w.said != "" {
		attrs = append(attrs, slog.String("client_reason", w.said))
	}
	if m := w.who; m != nil {
		attrs = append(attrs, slog.String("member", m.id), slog.String("client", m.client), slog.String("host", m.host))
		if m.instance != nil {
			attrs = append(attrs, slog.String("instance", *m.instance))
		}
	}
	return attrs
}

func (g *classic) keep(w why, at Moment) {
	r := wire.Rebalance{At: int64(at.Wall), Generation: g.generation, Reason: w.reason, Said: w.said}
	if w.who != nil {
		r.Member, r.Client, r.Host = w.who.id, w.who.client, w.who.host
	}
	g.rebalances = keep(g.rebalances, r)
}

// rebalanceOrComplete begins a rebalance, or ends the one that is under way if everybody
// has joined now. The first generation's members are waited for as long as it is said.
func (s *Shard) rebalanceOrComplete(g *classic, w why, at Moment, out *Out) {
	if g.state != classicPreparing {
		s.prepareRebalance(g, w, at, out)
		return
	}
	s.maybeComplete(g, at, out)
}

func (s *Shard) maybeComplete(g *classic, at Moment, out *Out) {
	if !g.initial && g.allJoined() {
		s.completeJoin(g, at, out)
	}
}

// prepareRebalance makes the members join for a new generation.
func (s *Shard) prepareRebalance(g *classic, w why, at Moment, out *Out) {
	for _, m := range g.members {
		g.synced(m)
		if m.answerSync(wire.ErrRebalanceInProgress, out) {
			s.touch(m, at)
		}
	}
	g.log(out, slog.LevelInfo, "rebalancing group", append([]slog.Attr{
		slog.String("reason", w.reason), slog.String("state", g.state.String()), slog.Int("generation", int(g.generation)),
	}, w.attrs()...)...)
	g.keep(w, at)
	g.transition(classicPreparing, at)
	if !g.initial {
		if g.allJoined() {
			s.completeJoin(g, at, out)
		} else {
			s.lasts(g, g.rebalanceTimeout(), at)
		}
		return
	}
	g.grew = false
	g.left = max(g.rebalanceTimeout()-s.cfg.InitialDelay, 0)
	s.lasts(g, s.cfg.InitialDelay, at)
}

// completeJoin ends the time to join: who did not is out, unless it is static and its
// session lasts, and the others are the next generation.
func (s *Shard) completeJoin(g *classic, at Moment, out *Out) {
	g.unled, g.unaware = false, false
	g.deadline = clock.Never
	late := g.removeAll(func(m *classicMember) bool { return !m.join.waits && m.instance == nil })
	if len(late) > 0 {
		g.log(out, slog.LevelInfo, "removing members that did not rejoin within the rebalance timeout", slog.Int("members", len(late)), slog.String("member", late[0].id))
	}
	if len(g.members) == 0 {
		g.generation++
		g.protocol, g.leader = "", nil
		g.learnTopics()
		g.transition(classicEmpty, at)
		g.append(g.record(), out)
		s.emptied(g.id, at)
		g.log(out, slog.LevelInfo, "group is empty", slog.Int("generation", int(g.generation)))
		return
	}
	if !g.lead() {
		// Static members only, and none of them there. Sooner or later their sessions end.
		s.lasts(g, g.rebalanceTimeout(), at)
		return
	}
	g.generation++
	g.protocol = g.choose()
	g.learnTopics()
	g.transition(classicCompleting, at)
	g.log(out, slog.LevelInfo, "group generation started", slog.Int("generation", int(g.generation)),
		slog.Int("members", len(g.members)), slog.String("protocol", g.protocol), slog.String("leader", g.leader.id))
	for _, m := range g.members {
		if m.join.waits {
			w := m.join
			m.join = waiter{}
			g.waiting--
			g.join(m, w, false, out)
		}
		m.fresh, m.owes = false, true
		s.touch(m, at)
	}
	g.owing = len(g.members)
	s.lasts(g, g.rebalanceTimeout(), at)
}

// lead makes somebody who has joined the leader, and reports whether there is anybody.
func (g *classic) lead() bool {
	if g.leader.join.waits {
		return true
	}
	for _, m := range g.members {
		if m.join.waits {
			g.leader = m
			return true
		}
	}
	return false
}

// expireSync takes those out who have not sent SyncGroup in time.
func (s *Shard) expireSync(g *classic, at Moment, out *Out) {
	late := g.removeAll(func(m *classicMember) bool { return m.owes })
	assert.That(len(late) > 0, "group: sync deadline without a pending member")
	w := why{reason: "members timed out before SyncGroup"}
	if len(late) == 1 {
		w = why{reason: "member timed out before SyncGroup", who: late[0]}
	}
	s.prepareRebalance(g, w, at, out)
}
