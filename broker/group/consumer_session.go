package group

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// session is how long a member is waited for.
type session struct {
	group, member string
	// until is when the member expires if nothing is heard of it, and revoke when it must
	// have given up what it has to, which is revoking at epoch, or Never. A member of the classic protocol is
	// waited for until join once it was told to join, and until sync once it has.
	until, revoke clock.Instant
	join, sync    clock.Instant
	epoch         int32
	revoking      holding
	// armed is when the one timer comes out that counts; others are left over.
	armed clock.Instant
	// newestConn is the latest connection on which the member joined or changed.
	newestConn uint64
}

// deadline is when the first of the times is over.
func (x *session) deadline() clock.Instant { return min(x.until, x.revoke, x.join, x.sync) }

// session is that of a member, which replay may not have put in yet.
func (g *consumer) session(id string) *session {
	x := g.sessions[id]
	if x == nil {
		x = &session{group: g.id, member: id, until: clock.Never, revoke: clock.Never, join: clock.Never, sync: clock.Never, armed: clock.Never}
		g.sessions[id] = x
	}
	return x
}

// attend gives a member a session from now on. Mostly the timer that it has is early
// enough, and this costs nothing.
func (s *Shard) attend(x *session, timeout time.Duration, at Moment) {
	x.until = at.Now.Add(timeout)
	s.armSession(x, at)
}

// armSession puts a timer in the heap if there is none that is early enough.
func (s *Shard) armSession(x *session, at Moment) {
	if d := x.deadline(); d < x.armed {
		x.armed = min(d, at.Now.Add(lookAgain))
		s.timer.Add(x.armed, x)
	}
}

// sessionOf is how long a member may be silent.
func (s *Shard) sessionOf(g *consumer, m *member) time.Duration {
	if m.classic != nil {
		return time.Duration(m.classic.session) * time.Millisecond
	}
	return s.consumerSession(g.id)
}

// expectConsumer watches over what a member has to do next.
func (s *Shard) expectConsumer(g *consumer, m *member, at Moment) {
	x := g.session(m.id)
	switch {
	case m.classic != nil || m.state != memberUnrevoked:
		x.revoke = clock.Never
	case x.revoke == clock.Never || x.epoch != m.epoch || !x.revoking.equal(m.revoking):
		// It has given up what it had to, and has to give up more.
		x.revoke, x.epoch, x.revoking = at.Now.Add(m.rebalanceTimeout()), m.epoch, m.revoking
	}
	s.attend(x, s.sessionOf(g, m), at)
}

func (m *member) rebalanceTimeout() time.Duration {
	return max(0, time.Duration(m.rebalance)*time.Millisecond)
}

// due is called when a timer of the session comes out.
func (x *session) due(s *Shard, at Moment, out *Out) {
	g := s.consumer[x.group]
	if g == nil || g.sessions[x.member] != x || at.Now < x.armed {
		return
	}
	x.armed = clock.Never
	if g.byID[x.member] == nil {
		delete(g.sessions, x.member) // it never became a member
		return
	}
	if at.Now < x.deadline() {
		s.armSession(x, at)
		return
	}
	s.expire(g, at, out)
}

// muchAtOnce bounds the records of what expires at one time. The rest has to wait for the
// next, a moment later.
const muchAtOnce = 1000

// expire takes out all members of a group whose time is over, in one go: what is decided
// here is not replayed before the shard is done with this moment.
func (s *Shard) expire(g *consumer, at Moment, out *Out) {
	size := batchBytes(out.Records)
	var gone []*member
	for _, m := range g.members {
		x := g.sessions[m.id]
		if x == nil || at.Now < x.deadline() {
			continue
		}
		size += 3 * (100 + len(g.id) + len(m.id) + 6)
		if len(out.Records)+3*len(gone) > muchAtOnce || size > s.cfg.MaxRecordBytes/2 && len(out.Records)+len(gone) > 0 {
			x.armed = at.Now + 1
			s.timer.Add(x.armed, x)
			continue
		}
		x.armed = clock.Never // whatever timer it has is left over
		gone = append(gone, m)
		g.log(out, slog.LevelInfo, x.reason(at), slog.String("member", m.id), slog.String("client", m.client), slog.String("host", m.host), slog.Int("epoch", int(m.epoch)))
	}
	if len(gone) == 0 {
		return
	}
	reason, who := g.sessions[gone[0].id].reason(at), gone[0]
	if len(gone) > 1 {
		reason, who = fmt.Sprintf("%s, and %d more", reason, len(gone)-1), nil
	}
	g.keep(reason, nil, who, at)
	s.fence(g, gone, at, out)
	for _, m := range gone {
		delete(g.sessions, m.id)
	}
}

func (x *session) reason(at Moment) string {
	switch {
	case at.Now >= x.until:
		return "member session expired"
	case at.Now >= x.revoke:
		return "member did not revoke partitions within the rebalance timeout"
	case at.Now >= x.join:
		return "member did not rejoin within the rebalance timeout"
	}
	return "member timed out before SyncGroup"
}

// topicsChanged has groups look, at their members' next heartbeat, whether the topics that
// they subscribe to are others than they were.
func (s *Shard) topicsChanged(d metadata.Delta, at Moment, out *Out) {
	came := len(d.Created)+len(d.Deleted) > 0
	var grown []metadata.TopicID
	for _, p := range d.Partitions {
		if n := len(grown); n == 0 || grown[n-1] != p.Topic {
			grown = append(grown, p.Topic)
		}
	}
	if !came && len(grown) == 0 {
		return
	}
	for _, g := range s.consumer { //pawl:unordered each by itself
		g.rematch = g.rematch || came
		// A stale group makes its classic members rejoin, so they need the precise check.
		if came && (g.classics == 0 || len(g.regexes) > 0 || s.subscribedTopicsChanged(g, grown)) {
			g.stale = true
			continue
		}
		for _, id := range grown {
			if n, counted := g.counts[id]; counted && !g.stale {
				t, ok := s.image.TopicByID(id)
				g.stale = !ok || t.Partitions != n
			}
		}
	}
}

// subscribedTopicsChanged reports whether a topic of the group was deleted, or one of the
// changed topics is new to it.
func (s *Shard) subscribedTopicsChanged(g *consumer, changed []metadata.TopicID) bool {
	for id := range g.counts { //pawl:unordered any deleted topic suffices
		if _, ok := s.image.TopicByID(id); !ok {
			return true
		}
	}
	return slices.ContainsFunc(changed, func(id metadata.TopicID) bool {
		_, counted := g.counts[id]
		t, exists := s.image.TopicByID(id)
		return !counted && exists && g.subscribes(t.Name)
	})
}
