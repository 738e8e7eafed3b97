package quorum

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

func TestRepeatedAppendAdvancesTheCommitIndex(t *testing.T) {
	w := calmWorld(t, plan{voters: 3})
	w.commit("first")
	w.advance(time.Second)
	leader := w.leader()
	follower := w.others(leader)[0]
	last := follower.q.self.lastIndex()
	w.filter = func(m Message) bool { return m.To != follower.id && m.From != follower.id }
	proposeData(w, leader, "second")
	proposeData(w, leader, "third")
	w.until("both commit", func() bool { return acknowledged(w, "third") })
	entries, err := leader.q.self.store.Entries(last+1, last+3, 1<<20)
	assertNoError(err)
	for _, e := range entries {
		m := &raftpb.Message{Type: raftpb.MsgApp.Enum(), Index: &last, LogTerm: e.Term, Entries: entries, Commit: e.Index}
		w.call(follower, func(q *Quorum, out *Output) { q.Received(from(leader, follower, m), w.now, out) })
		w.advance(20 * time.Millisecond)
		if got := follower.q.Applied(); got != Index(e.GetIndex()) {
			t.Fatalf("applied %d, want %d", got, e.GetIndex())
		}
	}
}

// electAfterChange has the leader append a membership change of the given number of entries, and then one more entry, which
// only ahead receives. Only the informed nodes learn that the change is committed. The leader then falls silent, and the
// others must elect a new one.
func (w *world) electAfterChange(change func(*Quorum, *Output) (Ticket, error), entries uint64, ahead *actor, informed func(NodeID) bool) {
	l := w.leader()
	index := l.q.self.lastIndex() + entries
	w.filter = func(m Message) bool {
		if r := m.raftMessage; m.From == l.id && r != nil {
			if m.To != ahead.id {
				r.Entries = slices.DeleteFunc(slices.Clone(r.Entries), func(e *raftpb.Entry) bool { return e.GetIndex() > index })
			}
			if previous := index - 1; !informed(m.To) && r.GetCommit() > previous {
				r.Commit = &previous
			}
		}
		return true
	}
	w.call(l, func(q *Quorum, out *Output) {
		ticket, err := change(q, out)
		if err != nil {
			w.t.Fatal(err)
		}
		l.proposals[ticket] = ""
	})
	w.until("the change is appended", func() bool { return l.q.self.lastIndex() >= index })
	w.call(l, func(q *Quorum, out *Output) {
		ticket, err := q.Propose([]byte("next"), out)
		if err != nil {
			w.t.Fatal(err)
		}
		l.proposals[ticket] = "next"
	})
	w.advance(300 * time.Millisecond)
	for _, a := range w.nodes {
		applied, hasNextEntry := uint64(a.q.self.applied) >= index, a.q.self.lastIndex() > index
		if a != l && (applied != informed(a.id) || hasNextEntry != (a == ahead)) {
			w.t.Fatalf("node %d is not in the intended state:\n%s", a.id, w.show())
		}
	}
	l.cut = true
	w.until("another leads", func() bool { n := w.leader(); return n != nil && n != l })
}

func TestElectionWhenOnlyTheDemotedVoterKnows(t *testing.T) {
	w := calmWorld(t, plan{voters: 4, recovery: true})
	demoted := w.others(w.leader())[0]
	demote := func(q *Quorum, out *Output) (Ticket, error) { return q.RemoveVoter(demoted.id, out) }
	w.electAfterChange(demote, 1, demoted, func(id NodeID) bool { return id == demoted.id })
}

func TestElectionWhenOnlyThePromotedVoterDoesNotKnow(t *testing.T) {
	w := calmWorld(t, plan{voters: 4, recovery: true})
	promoted := w.others(w.leader())[0]
	w.change(func(q *Quorum, out *Output) (Ticket, error) { return q.RemoveVoter(promoted.id, out) })
	w.advance(time.Second)
	promote := func(q *Quorum, out *Output) (Ticket, error) { return q.AddVoter(promoted.id, out) }
	w.electAfterChange(promote, 2, promoted, func(id NodeID) bool { return id != promoted.id })
}
