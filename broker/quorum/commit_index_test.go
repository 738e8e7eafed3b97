package quorum

import (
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
		w.call(follower, func(q *Quorum, out *Out) { q.Received(from(leader, follower, m), w.now, out) })
		w.advance(20 * time.Millisecond)
		if got := follower.q.Applied(); got != Index(e.GetIndex()) {
			t.Fatalf("applied %d, want %d", got, e.GetIndex())
		}
	}
}
