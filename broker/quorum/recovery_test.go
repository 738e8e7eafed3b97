package quorum

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/broker/clock"
)

// restore stops a node and replaces its disk.
func (a *actor) restore(disk [][]byte) {
	a.q, a.save, a.disk, a.saved = nil, nil, slices.Clone(disk), savedState{}
	for i, r := range disk {
		assertNoError(a.saved.add(r, i))
	}
}

// injectRollback is the rollback fault. It puts back an earlier copy of one node's disk, or cuts
// records off it, sometimes with a crash of all nodes. Meanwhile another node is often cut
// off, so that the forgetful one matters to every majority.
func (w *world) injectRollback() {
	if w.calm {
		return
	}
	w.after(w.upTo(4*time.Second), w.injectRollback)
	a := w.rollbackNode
	w.copies = append(w.copies, slices.Clone(a.disk))
	if slices.ContainsFunc(w.nodes, func(b *actor) bool { return b.saved.hardState.commit <= bootstrapIndex }) {
		return
	}
	lagging := w.any()
	lagging.cut = true
	w.after(w.upTo(time.Second), func() {
		lagging.cut = false
		if w.calm {
			return
		}
		if l := w.leader(); l != nil && w.chance(50) {
			l.cut = true
			w.after(w.upTo(5*time.Second), func() { l.cut = false })
		}
		all := w.chance(30)
		for _, b := range w.nodes {
			if all || b == a {
				w.crash(b)
			}
		}
		disk := w.copies[w.rng.IntN(len(w.copies))]
		if w.chance(60) || len(disk) == 0 {
			disk = a.disk[:max(min(len(a.disk), 1), len(a.disk)-w.rng.IntN(40))]
		}
		w.rollbacks++
		a.restore(disk)
	})
}

// loseAcknowledgement commits an entry on the leader and one follower. That follower
// then restarts without it, while the leader is cut off.
func loseAcknowledgement(t testing.TB, wait time.Duration, records func(before [][]byte) [][]byte) (w *world, leader, forgetful *actor) {
	w = calmWorld(t, plan{voters: 3, recovery: true})
	w.commit("first")
	w.advance(time.Second)
	leader = w.leader()
	forgetful, lagging := w.others(leader)[0], w.others(leader)[1]
	before := slices.Clone(forgetful.disk)
	lagging.cut = true
	w.commit("precious")
	forgetful.restore(records(before))
	leader.cut, lagging.cut, w.wait = true, false, wait
	w.start(forgetful)
	return w, leader, forgetful
}

func wholeCopy(disk [][]byte) [][]byte { return disk }

func TestVoterThatLostAnEntryWaitsForIt(t *testing.T) {
	for _, c := range []struct {
		name    string
		records func([][]byte) [][]byte
	}{
		{"last write", wholeCopy},
		{"only the bootstrap", func(disk [][]byte) [][]byte { return disk[:2] }},
		{"only the identity", func(disk [][]byte) [][]byte { return disk[:1] }},
	} {
		t.Run(c.name, func(t *testing.T) {
			w, leader, forgetful := loseAcknowledgement(t, -1, c.records)
			w.advance(time.Minute)
			if l := w.leader(); l != nil {
				t.Fatalf("node %d leads", l.id)
			}
			if wait := forgetful.q.Wait(); wait == nil || !slices.Equal(wait.Voters, []NodeID{leader.id}) || wait.Until != clock.Never {
				t.Fatalf("it waits for %+v, want node %d without limit", wait, leader.id)
			}
			leader.cut = false
			w.awaitHealthy()
			w.verify(w.leader())
		})
	}
}

// Such a response may be older than an entry that the earlier process has acknowledged.
func TestResponseToAnEarlierProcessIsIgnored(t *testing.T) {
	w := calmWorld(t, plan{voters: 3, recovery: true, wait: -1})
	w.commit("first")
	restarted := w.others(w.leader())[0]
	var responses []Message
	w.filter = func(m Message) bool {
		if m.To == restarted.id && m.control != nil && m.control.kind == msgResponse {
			responses = append(responses, m)
		}
		return m.To != restarted.id
	}
	restart := func() {
		restarted.restore(restarted.disk)
		w.start(restarted)
		w.advance(3 * time.Second)
	}
	deliver := func(messages []Message) {
		for _, m := range messages {
			w.deliver(m.Marshal())
		}
		w.advance(time.Second)
	}
	restart()
	earlier := slices.Clone(responses)
	restart()
	if deliver(earlier); !restarted.q.recovery.isQuerying() {
		t.Fatal("responses to an earlier process have ended the queries")
	}
	if deliver(responses[len(earlier):]); restarted.q.recovery.isQuerying() {
		t.Error("responses to this process have not ended the queries")
	}
}

func TestRecoveryWaitExpires(t *testing.T) {
	q := &failureRecorder{TB: t}
	w, _, _ := loseAcknowledgement(q, 10*time.Second, wholeCopy)
	w.advance(9 * time.Second)
	if w.leader() != nil || w.warnings[warnWaitExpired] != 0 {
		t.Fatalf("it did not wait:\n%s", w.show())
	}
	w.advance(3 * time.Second)
	if w.leader() == nil || w.warnings[warnWaitExpired] != 1 {
		t.Fatalf("warnings %v:\n%s", w.warnings, w.show())
	}
	if len(q.failures) == 0 {
		t.Fatal("no entry was lost, so the wait protected nothing")
	}
}

// The voter with the entry responds and is cut off again.
func TestNoVoteForACandidateBehindTheBestLog(t *testing.T) {
	q := &failureRecorder{TB: t}
	w, leader, forgetful := loseAcknowledgement(q, 20*time.Second, wholeCopy)
	leader.cut = false
	w.filter = func(m Message) bool { return m.From != leader.id || m.control != nil }
	w.until("it has every response", func() bool { return forgetful.q.recovery.phase == catchingUp })
	leader.cut = true
	w.advance(19 * time.Second)
	if wait := forgetful.q.Wait(); w.leader() != nil || wait == nil || !wait.Behind || wait.Voters[0] != leader.id || len(q.failures) > 0 {
		t.Fatalf("it waits for %+v; failures %v:\n%s", wait, q.failures, w.show())
	}
	w.until("it gives up", func() bool { return w.leader() != nil })
}

// The voter with the entry is the leader, and falls silent once the restarted one follows it.
func TestVoterThatIsBehindForgetsASilentLeader(t *testing.T) {
	w, leader, forgetful := loseAcknowledgement(&failureRecorder{TB: t}, 20*time.Second, wholeCopy)
	leader.cut = false
	w.filter = func(m Message) bool { return m.From != leader.id || m.raftMessage.GetType() != raftpb.MsgApp }
	w.until("it follows the leader", func() bool {
		return forgetful.q.recovery.phase == catchingUp && forgetful.q.Leader().Node == leader.id
	})
	leader.cut = true
	w.advance(19 * time.Second)
	if wait := forgetful.q.Wait(); w.leader() != nil || wait == nil || !wait.Behind {
		t.Fatalf("it waits for %+v:\n%s", wait, w.show())
	}
	w.until("it gives up", func() bool { return w.leader() != nil })
}

func TestRestartedVoterDoesNotVoteTwice(t *testing.T) {
	w := calmWorld(t, plan{voters: 3, recovery: true})
	w.commit("first")
	old := w.leader()
	a := w.others(old)[0]
	before := slices.Clone(a.disk)
	w.call(old, func(q *Quorum, out *Output) { q.Resign(w.now, out) })
	w.until("another leads", func() bool { return w.leader() != nil && w.leader() != old })
	w.filter = func(m Message) bool { return m.To != a.id || m.control != nil }
	a.restore(before)
	w.start(a)
	w.until("it has every response", func() bool { return a.q.recovery.phase != querying })
	term, far := old.q.self.hardState.term, uint64(1000)
	for _, m := range w.receive(a, from(old, a, &raftpb.Message{Type: raftpb.MsgVote.Enum(), Term: &term, LogTerm: &term, Index: &far})) {
		if _, granted := VoteOf(m.Marshal()); granted {
			t.Fatalf("it votes again: %v", m)
		}
	}
	if a.saved.hardState.term != term {
		t.Fatalf("it has saved term %d, want %d", a.saved.hardState.term, term)
	}
}

func TestMemberWithAShortLogCatchesUp(t *testing.T) {
	for _, recovery := range []bool{false, true} {
		for _, observer := range []bool{false, true} {
			t.Run(fmt.Sprintf("recovery=%t observer=%t", recovery, observer), func(t *testing.T) {
				w := calmWorld(t, plan{voters: 3, others: 1, recovery: recovery})
				l := w.leader()
				a, term := w.others(l)[0], l.q.Leader().Term
				if observer {
					a = w.nodes[3]
				}
				before := slices.Clone(a.disk)
				w.commit("x")
				w.advance(time.Second)
				a.restore(before)
				w.start(a)
				w.advance(300 * time.Millisecond)
				if !slices.Contains(a.state, "x") || l.q.Leader() != (Leader{l.id, term}) {
					t.Fatalf("it has not caught up in the same term:\n%s", w.show())
				}
				if w.warnings[warnLostEntries] != 1 || w.warnings[warnLostOwnEntries] == 0 {
					t.Fatalf("warnings: %v", w.warnings)
				}
			})
		}
	}
}

// The old copy has uncommitted entries at the indexes that the leader says are committed.
func TestHeartbeatDoesNotCommitAReplacedTail(t *testing.T) {
	w := calmWorld(t, plan{voters: 3, recovery: true})
	w.commit("first")
	old := w.leader()
	old.cut = true
	for range 10 {
		w.propose(old)
	}
	w.until("another leads", func() bool { return w.leader() != nil && w.leader() != old })
	before := slices.Clone(old.disk)
	old.cut = false
	w.commit("x")
	w.advance(time.Second)
	old.restore(before)
	w.start(old)
	w.advance(time.Second)
	if !slices.Equal(old.state, []string{"first", "x"}) {
		t.Fatalf("it has applied %v", old.state)
	}
}

// With two of four voters, a leader that removed one for a moment would have a majority.
func TestResetProgressCommitsNothing(t *testing.T) {
	w := calmWorld(t, plan{voters: 4})
	l := w.leader()
	absent := w.others(l)[:2]
	absent[0].cut, absent[1].cut = true, true
	applied := l.q.Applied()
	w.propose(l)
	w.advance(100 * time.Millisecond)
	l.q.self.resetProgress(absent[0].q.self.id)
	w.advance(300 * time.Millisecond)
	if p, _ := l.q.self.progress(absent[0].q.self.id); p.Match != 0 || l.q.Applied() != applied {
		t.Fatalf("match index %d, applied %d, want 0 and %d", p.Match, l.q.Applied(), applied)
	}
}

func TestRestartTakesNoTimeout(t *testing.T) {
	for _, c := range []struct {
		name string
		plan plan
		// before prepares the restart of a, a follower of l.
		before func(w *world, l, a *actor)
	}{
		{"three voters", plan{voters: 3}, func(*world, *actor, *actor) {}},
		{"five voters", plan{voters: 5}, func(*world, *actor, *actor) {}},
		{"it reaches only the leader", plan{voters: 3}, func(w *world, l, a *actor) {
			w.filter = func(m Message) bool { return m.From == l.id || m.To == l.id }
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.plan.recovery = true
			w := calmWorld(t, c.plan)
			w.commit("x")
			l := w.leader()
			a := w.others(l)[0]
			c.before(w, l, a)
			a.restore(a.disk)
			w.start(a)
			w.advance(a.q.self.cfg.Tick + 20*time.Millisecond) // the next heartbeat
			if a.q.Leader().Node != l.id || a.q.recovery.phase != recovered {
				t.Fatalf("phase %d:\n%s", a.q.recovery.phase, w.show())
			}
		})
	}
}

func TestRestartOfAllVoters(t *testing.T) {
	for _, c := range []struct {
		name   string
		voters int
		first  func(w *world, a *actor) // what becomes of one voter
		within time.Duration
	}{
		{"all return", 3, func(w *world, a *actor) { w.start(a) }, time.Second},
		{"one with an empty directory", 3, func(w *world, a *actor) { a.restore(nil); w.start(a) }, time.Second},
		{"one of five stays down", 5, func(*world, *actor) {}, 3 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := calmWorld(t, plan{voters: c.voters, recovery: true})
			w.commit("x")
			w.advance(time.Second)
			for _, a := range w.nodes {
				a.restore(a.disk)
			}
			c.first(w, w.nodes[0])
			for _, a := range w.nodes[1:] {
				w.start(a)
			}
			if w.advance(c.within); w.leader() == nil {
				t.Fatalf("no leader after %v:\n%s", c.within, w.show())
			}
		})
	}
}
