package quorum

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// In these scripts the world fails the test if two nodes commit different entries, or one is lost.

func isType(m Message, t raftpb.MessageType) bool {
	return m.raftMessage != nil && m.raftMessage.GetType() == t
}

func acknowledged(w *world, data string) bool { return slices.Contains(w.acknowledged, data) }

func proposeData(w *world, a *actor, data string) {
	w.call(a, func(q *Quorum, out *Output) {
		ticket, err := q.Propose([]byte(data), out)
		assertNoError(err)
		a.proposals[ticket] = data
	})
}

// No disk loses anything. A follower saves two promotions without the first one's commit index.
func TestRestartWithTwoUncommittedChanges(t *testing.T) {
	for name, recovery := range map[string]bool{"without recovery": false, "default wait": true} {
		t.Run(name, func(t *testing.T) {
			w := calmWorld(t, plan{voters: 3, others: 2, recovery: recovery})
			w.wait = 45 * time.Second
			w.commit("first")
			a := w.leader()
			b, c, d, e := w.others(a)[0], w.others(a)[1], w.nodes[3], w.nodes[4]
			d.cut, e.cut = true, true
			w.advance(2 * time.Second)
			for _, x := range []*actor{d, e} {
				w.call(a, func(q *Quorum, out *Output) {
					ticket, err := q.AddVoter(x.id, out)
					assertNoError(err)
					a.proposals[ticket] = ""
				})
				w.advance(300 * time.Millisecond)
			}
			voters := func() int { return len(a.q.self.members.ids(true)) }
			var pair []Message // between B and A
			w.filter = func(m Message) bool {
				if m.To == b.id && voters() == 5 {
					pair = append(pair, m)
					return false
				}
				return m.To != c.id || voters() == 3
			}
			b.cut, d.cut, e.cut = true, false, false
			w.until("the second promotion is proposed", func() bool { return voters() == 4 && a.q.reconfig.changeInProgress })
			w.advance(30 * time.Millisecond)
			b.cut = false
			w.until("it commits with B", func() bool { return voters() == 5 })
			w.filter = func(m Message) bool { return (m.From == b.id || m.From == c.id) == (m.To == b.id || m.To == c.id) }
			b.restore(b.disk)
			w.advance(20 * time.Millisecond)
			w.start(b)
			t.Logf("B restarts with %v, commit %d, last %d", b.q.self.members, b.q.Applied(), b.q.LastIndex())
			proposeData(w, a, "precious")
			w.until("it commits", func() bool { return acknowledged(w, "precious") })
			w.advance(time.Minute)
		})
	}
}

// B receives an entry between its two responses to A, and A's forgotten acknowledgement commits it.
func TestLateResponseReplacesAShorterEarlyOne(t *testing.T) {
	w := calmWorld(t, plan{voters: 5, recovery: true})
	w.commit("first")
	w.advance(time.Second)
	l := w.leader()
	a, b := w.others(l)[0], w.others(l)[1]
	before := slices.Clone(a.disk)
	w.filter = func(m Message) bool { return m.From != l.id || m.To == a.id }
	proposeData(w, l, "precious")
	w.advance(50 * time.Millisecond)
	w.filter = func(m Message) bool { return m.From != l.id }
	a.restore(before)
	w.start(a)
	w.advance(50 * time.Millisecond)
	w.filter = func(m Message) bool { return m.From != l.id || m.To == b.id }
	w.until("it commits", func() bool { return acknowledged(w, "precious") })
	l.q = nil
	w.filter = func(m Message) bool { return m.From != b.id || m.raftMessage == nil } // B responds to queries, but is slow to campaign
	w.advance(10 * time.Second)
}

// A votes for D and forgets it, while D's request to B is delayed.
func TestLeaderDoesNotEndRecoveryWhileACandidateHoldsAForgottenVote(t *testing.T) {
	w := calmWorld(t, plan{voters: 5, recovery: true})
	w.commit("first")
	w.advance(time.Second)
	l := w.leader()
	a, b, d := w.others(l)[0], w.others(l)[1], w.others(l)[3]
	before := slices.Clone(a.disk)
	var delayed Message
	w.filter = func(m Message) bool {
		if isType(m, raftpb.MsgVote) && m.To == b.id {
			delayed = m
		}
		return m.From != d.id && m.To != d.id || m.From == a.id || m.To == a.id
	}
	w.call(d, func(q *Quorum, out *Output) {
		q.Received(from(l, d, &raftpb.Message{Type: raftpb.MsgTimeoutNow.Enum()}), w.now, out)
	})
	w.until("A votes for D", func() bool {
		return a.saved.hardState.vote == d.q.self.id && a.saved.hardState.term > l.saved.hardState.term
	})
	w.advance(10 * time.Millisecond)
	w.filter = func(m Message) bool { return m.From != d.id && m.To != d.id }
	a.restore(before)
	w.start(a)
	w.until("A recovers", func() bool { return a.q.recovery.phase == recovered })
	w.filter = func(m Message) bool {
		return (m.From == b.id || m.From == d.id) == (m.To == b.id || m.To == d.id) && !(m.From == l.id && l.q != nil && slices.Contains(l.state, "precious"))
	}
	w.send(delayed)
	proposeData(w, l, "precious")
	w.until("L commits with A and C", func() bool { return acknowledged(w, "precious") })
	l.q, w.filter = nil, nil
	w.advance(10 * time.Second)
}
