package quorum

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/clock"
)

// failureRecorder records the world's errors instead of failing the test.
type failureRecorder struct {
	testing.TB
	failures []string
}

func (q *failureRecorder) Errorf(format string, args ...any) {
	q.failures = append(q.failures, fmt.Sprintf(format, args...))
}
func (q *failureRecorder) Failed() bool { return false }

// calmWorld returns a healthy world that has no faults except those that the test injects.
func calmWorld(t testing.TB, p plan) *world {
	p.reliable, p.idle = true, true
	w := newWorld(t, 4, p, io.Discard)
	w.awaitHealthy()
	w.awaitTermMarker()
	return w
}

// awaitTermMarker waits until the leader has committed its term marker, which holds up changes of the members.
func (w *world) awaitTermMarker() {
	w.t.Helper()
	w.until("the term is marked", func() bool {
		_, due := w.leader().q.reconfig.termMarker(nil)
		return !due
	})
}

// until advances time until a condition holds.
func (w *world) until(what string, so func() bool) {
	w.t.Helper()
	for range 10_000 {
		if so() {
			return
		}
		w.advance(10 * time.Millisecond)
	}
	w.t.Fatalf("it never comes to pass that %s:\n%s", what, w.show())
}

// commit has the leader propose, and waits until that is committed.
func (w *world) commit(data string) {
	w.t.Helper()
	l := w.leader()
	w.call(l, func(q *Quorum, out *Output) {
		ticket, err := q.Propose([]byte(data), out)
		if err != nil {
			w.t.Fatal(err)
		}
		l.proposals[ticket] = data
	})
	w.until(data+" is committed", func() bool { return slices.Contains(w.acknowledged, data) })
}

func (w *world) votes(l *actor, id NodeID) bool {
	m, _ := l.q.self.members.newestIncarnation(id)
	return m.voter
}

// others returns the voters other than the leader, by id.
func (w *world) others(l *actor) []*actor {
	var list []*actor
	for _, a := range w.nodes {
		if a != l && w.votes(l, a.id) {
			list = append(list, a)
		}
	}
	return list
}

// The leader and one of two followers commit an entry. That follower loses its disk, and the
// leader is isolated. If the follower kept its identity, it would elect the node that lacks
// the entry.
func TestWipedVoterLosesItsVote(t *testing.T) {
	lose := func(t testing.TB, as func(old [][]byte) [][]byte) *world {
		w := calmWorld(t, plan{voters: 3})
		l := w.leader()
		has, lacks := w.others(l)[0], w.others(l)[1]
		lacks.cut = true
		w.commit("precious")
		has.disk = as(has.disk)
		has.saved = savedState{}
		for i, r := range has.disk {
			assertNoError(has.saved.add(r, i))
		}
		has.q, has.save = nil, nil
		l.cut, lacks.cut = true, false
		w.start(has)
		w.advance(time.Minute)
		return w
	}
	w := lose(t, func([][]byte) [][]byte { return nil })
	if l := w.leader(); l != nil && !l.cut {
		t.Fatalf("node %d leads without what was promised", l.id)
	}
	for _, a := range w.nodes {
		a.cut = false
	}
	w.awaitHealthy()
	if !slices.Contains(w.leader().state, "precious") {
		t.Fatal("what was promised is gone")
	}

	q := &failureRecorder{TB: t}
	lose(q, func(old [][]byte) [][]byte { return old[:1] }) // it keeps its identity
	if len(q.failures) == 0 {
		t.Fatal("with the name it had it did no harm, so the story shows nothing")
	}
}

// awaitHealthy waits until there is a leader and all members have caught up.
func (w *world) awaitHealthy() {
	w.t.Helper()
	w.until("all is well", func() bool { return w.leader() != nil && w.problem() == "" })
}

func TestNewIncarnationReplacesTheOld(t *testing.T) {
	for _, leads := range []bool{false, true} {
		w := calmWorld(t, plan{voters: 3})
		l := w.leader()
		a := w.others(l)[0]
		if leads {
			a = l
		}
		w.commit("before")
		old := a.q.Incarnation()
		a.q, a.save, a.disk, a.saved = nil, nil, nil, savedState{}
		w.start(a)
		w.awaitHealthy()
		l = w.leader()
		if len(l.q.Members()) != 3 || a.q.Incarnation() == old || !w.votes(l, a.id) || !slices.Contains(a.state, "before") {
			t.Fatalf("leads=%t: it is not a voter as before:\n%s", leads, w.show())
		}
	}
}

func TestTwoNodesWithOneID(t *testing.T) {
	w := calmWorld(t, plan{voters: 3, others: 1})
	l := w.leader()
	duplicate := raftID(3, 77)
	join := Message{From: 3, To: l.id, control: &controlMessage{kind: msgJoin, id: duplicate, address: "elsewhere"}}
	var out Output
	l.q.Received(join, w.now, &out)
	if len(out.Warnings)+len(out.Messages) != 0 {
		t.Fatalf("it might have lost its disk just now, and the leader says %s", showOut(&out))
	}
	w.advance(200 * time.Millisecond) // the member is heard
	out = Output{}
	l.q.Received(join, w.now, &out)
	if len(out.Warnings) != 1 || out.Warnings[0] != (Warning{Node: 3, Text: warnDuplicate}) || len(out.Messages) != 1 || out.Messages[0].control.kind != msgReject {
		t.Fatalf("it says %s", showOut(&out))
	}
	refused := out.Messages[0]
	w.until("nobody saves anything", func() bool { return w.nodes[3].save == nil })
	out = Output{}
	w.nodes[3].q.Received(refused, w.now, &out)
	if len(out.Warnings) != 1 || out.Warnings[0] != (Warning{Node: 3, Text: warnDuplicateOther}) {
		t.Fatalf("the other says %s", showOut(&out))
	}
	out = Output{}
	l.q.Received(join, w.now, &out)
	if len(out.Warnings) != 0 || len(out.Messages) != 1 {
		t.Fatalf("the second time it says %s", showOut(&out))
	}
	w.nodes[3].q = nil // its machine is replaced
	w.advance(1100 * time.Millisecond)
	w.call(w.leader(), func(q *Quorum, out *Output) { q.Received(join, w.now, out) })
	w.until("the new one is a member", func() bool {
		return slices.Contains(w.leader().q.Members(), Member{3, 77, false})
	})
}

// Observers join a sole controller, and then more controllers do.
func TestControllersAreAddedByConfiguration(t *testing.T) {
	w := newWorld(t, 2, plan{voters: 1, others: 2, reliable: true, idle: true}, io.Discard)
	w.awaitHealthy()
	w.commit("alone")
	for id := range NodeID(3) {
		a := w.nodes[id]
		a.q, a.save = nil, nil
		a.voters = []NodeID{0, 1, 2}
		w.start(a)
	}
	w.plan.voters = 3
	w.awaitHealthy()
	w.commit("together")
	w.nodes[0].cut = true
	w.until("another leads", func() bool { l := w.leader(); return l != nil && l.id != 0 })
	w.commit("without the first")
}

func TestRemovedVoterStaysRemoved(t *testing.T) {
	w := calmWorld(t, plan{voters: 4})
	l := w.leader()
	gone := w.others(l)[2]
	var out Output
	if _, err := l.q.AddVoter(gone.id, &out); !errors.Is(err, ErrAlreadyVoter) {
		t.Fatalf("add a voter: %v", err)
	}
	if _, err := gone.q.RemoveVoter(gone.id, &out); !errors.Is(err, ErrNotLeader) {
		t.Fatalf("asked of a follower: %v", err)
	}
	w.change(func(q *Quorum, out *Output) (Ticket, error) { return q.RemoveVoter(gone.id, out) })
	if w.votes(l, gone.id) {
		t.Fatal("the ticket came back, and it votes")
	}
	if _, err := l.q.RemoveVoter(gone.id, &out); !errors.Is(err, ErrNotVoter) {
		t.Fatalf("remove it again: %v", err)
	}
	for _, a := range w.nodes {
		w.crash(a)
	}
	w.advance(20 * time.Second)
	w.awaitHealthy()
	l = w.leader()
	if w.votes(l, gone.id) {
		t.Fatal("it votes again, and nobody asked for it")
	}
	w.commit("and it follows")
	w.until("it has that", func() bool { return slices.Contains(gone.state, "and it follows") })
	w.change(func(q *Quorum, out *Output) (Ticket, error) { return q.AddVoter(gone.id, out) })
	w.until("it votes", func() bool { return w.votes(w.leader(), gone.id) })
	w.change(func(q *Quorum, out *Output) (Ticket, error) { return q.RemoveVoter(gone.id, out) })
	if _, err := w.leader().q.RemoveObserver(gone.id, &out); !errors.Is(err, ErrStillActive) {
		t.Fatalf("forget it while it is there: %v", err)
	}
	gone.q = nil
	w.advance(2 * time.Second)
	w.change(func(q *Quorum, out *Output) (Ticket, error) { return q.RemoveObserver(gone.id, out) })
	if m := w.leader().q.Members(); len(m) != 3 {
		t.Fatalf("it is forgotten, and the members are %v", m)
	}
	if _, err := w.leader().q.RemoveObserver(gone.id, &out); !errors.Is(err, ErrNotMember) {
		t.Fatalf("forget it again: %v", err)
	}
	if _, err := w.leader().q.AddVoter(gone.id, &out); !errors.Is(err, ErrNotMember) {
		t.Fatalf("add who is no member: %v", err)
	}
}

// change has the leader change the members, and waits for the ticket.
func (w *world) change(do func(q *Quorum, out *Output) (Ticket, error)) {
	w.t.Helper()
	w.awaitTermMarker()
	l := w.leader()
	var mine Ticket
	w.call(l, func(q *Quorum, out *Output) {
		var err error
		if mine, err = do(q, out); err != nil {
			w.t.Fatal(err)
		}
		l.proposals[mine] = ""
		if _, err := q.AddVoter(99, out); !errors.Is(err, ErrNotMember) {
			w.t.Fatalf("a node that does not exist: %v", err)
		}
	})
	w.until("the ticket comes back", func() bool { _, waits := l.proposals[mine]; return !waits })
}

func TestOneChangeAtATime(t *testing.T) {
	w := calmWorld(t, plan{voters: 4, others: 1})
	l := w.leader()
	w.call(l, func(q *Quorum, out *Output) {
		first, err := q.RemoveVoter(w.others(l)[0].id, out)
		if err != nil {
			t.Fatal(err)
		}
		l.proposals[first] = ""
		if _, err := q.RemoveVoter(w.others(l)[1].id, out); !errors.Is(err, ErrChangeInProgress) {
			t.Fatalf("the second at once: %v", err)
		}
	})
}

func TestVotersThatAreNeededStay(t *testing.T) {
	w := calmWorld(t, plan{voters: 3})
	l := w.leader()
	dead, alive := w.others(l)[0], w.others(l)[1]
	dead.q = nil
	w.advance(1100 * time.Millisecond)
	var out Output
	if _, err := l.q.RemoveVoter(alive.id, &out); !errors.Is(err, ErrTooFewVoters) {
		t.Fatalf("with one dead of three: %v", err)
	}
	w.change(func(q *Quorum, out *Output) (Ticket, error) { return q.RemoveVoter(dead.id, out) })
	w.change(func(q *Quorum, out *Output) (Ticket, error) { return q.RemoveVoter(alive.id, out) })
	if !l.q.IsSoleVoter() {
		t.Fatalf("it is not the only voter:\n%s", w.show())
	}
	if _, err := l.q.RemoveVoter(l.id, &out); !errors.Is(err, ErrTooFewVoters) {
		t.Fatalf("the last: %v", err)
	}
	w.commit("alone")
}

func TestAVoterThatWasReportedDeadIsNoMajority(t *testing.T) {
	w := calmWorld(t, plan{voters: 3})
	l := w.leader()
	reported, other := w.others(l)[0], w.others(l)[1]
	w.call(l, func(q *Quorum, out *Output) {
		q.Suspect(reported.id, w.now, out)
		if _, err := q.RemoveVoter(other.id, out); !errors.Is(err, ErrTooFewVoters) {
			t.Fatalf("right after the report: got %v, want %v", err, ErrTooFewVoters)
		}
	})
	w.advance(300 * time.Millisecond) // the report was wrong
	w.change(func(q *Quorum, out *Output) (Ticket, error) { return q.RemoveVoter(other.id, out) })
}

// Two followers each send one message while the leader waits for its disk. A message that is old when the wait ends, or
// whose sender was reported dead after it, makes no majority. It does not keep the leader from handing over.
func TestQueuedMessageCountsFromItsArrival(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := calmWorld(t, plan{voters: 3})
		l := w.leader()
		remaining, removed := w.others(l)[0], w.others(l)[1]
		timeout := l.q.self.cfg.electionTimeout()
		arrival := w.now.Add(time.Duration(rapid.Int64Range(0, int64(2*timeout)).Draw(rt, "arrival")))
		age := time.Duration(rapid.Int64Range(0, 8).Draw(rt, "quarters")) * timeout / 4
		var out Output
		if _, err := l.q.Propose([]byte("x"), &out); err != nil || !l.q.Saving() {
			rt.Fatalf("no save is outstanding: %v", err)
		}
		l.q.Received(from(remaining, l, &raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum()}), arrival, &out)
		l.q.Received(from(removed, l, &raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum()}), arrival.Add(age), &out)
		isReported := rapid.Bool().Draw(rt, "reported dead")
		if isReported {
			l.q.Suspect(remaining.id, arrival.Add(age), &out)
		}
		l.q.Saved(&out)
		if !l.q.liveness.isActive(remaining.q.self.id) {
			rt.Fatal("the remaining follower cannot be chosen as the next leader")
		}
		var want error
		if age >= timeout || isReported {
			want = ErrTooFewVoters
		}
		if _, err := l.q.RemoveVoter(removed.id, &out); !errors.Is(err, want) {
			rt.Fatalf("the remaining follower has been silent for %v: got %v, want %v", age, err, want)
		}
	})
}

// A new leader must not assume that a dead voter is active: a quorum that loses its majority
// by a change cannot recover.
func TestANewLeaderKeepsTheVotersThatAreNeeded(t *testing.T) {
	w := calmWorld(t, plan{voters: 3})
	old := w.leader()
	dead := w.others(old)[0]
	dead.q = nil
	w.advance(1100 * time.Millisecond)
	w.call(old, func(q *Quorum, out *Output) { q.Resign(w.now, out) })
	w.until("another leads", func() bool { n := w.leader(); return n != nil && n != old })
	w.call(w.leader(), func(q *Quorum, out *Output) {
		if _, err := q.RemoveVoter(old.id, out); !errors.Is(err, ErrTooFewVoters) {
			t.Fatalf("with one dead of three: %v", err)
		}
	})
}

func TestLeaderThatIsRemovedHandsOver(t *testing.T) {
	w := calmWorld(t, plan{voters: 3})
	l := w.leader()
	at := w.now
	w.change(func(q *Quorum, out *Output) (Ticket, error) { return q.RemoveVoter(l.id, out) })
	w.until("another leads, and the old one does not vote", func() bool {
		n := w.leader()
		return n != nil && n != l && !w.votes(n, l.id)
	})
	if d := w.now.Sub(at); d > 200*time.Millisecond {
		t.Fatalf("that took %v", d)
	}
	w.commit("after it")
	w.until("it follows", func() bool { return slices.Contains(l.state, "after it") })
}

func TestResignedLeaderIsReplacedAtOnce(t *testing.T) {
	w := calmWorld(t, plan{voters: 3})
	l := w.leader()
	at := w.now
	w.call(l, func(q *Quorum, out *Output) { q.Resign(w.now, out) })
	w.until("another leads", func() bool { n := w.leader(); return n != nil && n != l })
	if d := w.now.Sub(at); d > 100*time.Millisecond {
		t.Fatalf("that took %v", d)
	}
}

// The voters send their commit index to a candidate that lacks it, which must not end its candidacy.
func TestTransferToAVoterWithAnOldCommitIndex(t *testing.T) {
	w := calmWorld(t, plan{voters: 3})
	l := w.leader()
	w.filter = func(m Message) bool {
		onlyCommits := m.raftMessage.GetType() == raftpb.MsgHeartbeat || m.raftMessage.GetType() == raftpb.MsgApp && len(m.raftMessage.GetEntries()) == 0
		if m.From != l.id {
			// Only the former leader responds, so that its commit index arrives before the deciding vote.
			return m.To == l.id || m.raftMessage.GetType() != raftpb.MsgVote
		}
		return !onlyCommits
	}
	w.commit("only the leader knows that this is committed")
	at := w.now
	w.call(l, func(q *Quorum, out *Output) { q.Resign(w.now, out) })
	w.until("another leads", func() bool { n := w.leader(); return n != nil && n != l })
	if d := w.now.Sub(at); d > 100*time.Millisecond {
		t.Fatalf("that took %v", d)
	}
}

func TestLearnersAreNotCounted(t *testing.T) {
	w := calmWorld(t, plan{voters: 3, others: 4})
	l := w.leader()
	for _, a := range w.others(l) {
		a.cut = true
	}
	w.call(l, func(q *Quorum, out *Output) {
		ticket, err := q.Propose([]byte("by learners"), out)
		if err != nil {
			t.Fatal(err)
		}
		l.proposals[ticket] = "by learners"
	})
	w.advance(5 * time.Second)
	if len(w.acknowledged) > 0 || w.leader() != nil {
		t.Fatalf("one voter and four learners agreed on something, or think that they can:\n%s", w.show())
	}
	if missing := l.q.SilentVoters(w.now); len(missing) != 2 || missing[0].Node == l.id || missing[1].Node == l.id {
		t.Fatalf("missing are %v", missing)
	}
}

// stuck returns a filter that keeps a node's log from catching up.
func stuck(id NodeID) func(Message) bool {
	return func(m Message) bool {
		return m.To != id || m.raftMessage == nil || m.raftMessage.GetType() != raftpb.MsgApp && m.raftMessage.GetType() != raftpb.MsgSnap
	}
}

// A voter's new incarnation replaces it, and a learner is promoted, only after catching up.
func TestPromotionWaitsForCatchUp(t *testing.T) {
	w := calmWorld(t, plan{voters: 3})
	l := w.leader()
	a := w.others(l)[0]
	old := a.q.Incarnation()
	a.q, a.save, a.disk, a.saved = nil, nil, nil, savedState{}
	w.filter = stuck(a.id)
	w.start(a)
	w.advance(10 * time.Second)
	want := []Member{{a.id, old, true}, {a.id, a.q.Incarnation(), false}}
	if got := w.leader().q.Members(); len(got) != 4 || !slices.Contains(got, want[0]) || !slices.Contains(got, want[1]) {
		t.Fatalf("members are %v, want %v among them", got, want)
	}
	w.filter = func(m Message) bool { // the old one is not dead after all
		if m.From == a.id && m.raftMessage != nil && m.raftMessage.GetTo() == w.leader().q.self.id {
			duplicate := from(a, w.leader(), &raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum()})
			id := raftID(a.id, old)
			duplicate.raftMessage.From = &id
			w.send(duplicate)
		}
		return true
	}
	w.advance(5 * time.Second)
	if got := w.leader().q.Members(); len(got) != 4 || !slices.Contains(got, want[0]) || !slices.Contains(got, want[1]) {
		t.Fatalf("two answer by one name, and members are %v, want %v among them", got, want)
	}
	w.filter = nil
	w.awaitHealthy()

	w.change(func(q *Quorum, out *Output) (Ticket, error) { return q.RemoveVoter(a.id, out) })
	w.filter = stuck(a.id)
	for range maxPromotionLag + 1 {
		w.commit("x")
		w.acknowledged = nil
	}
	w.change(func(q *Quorum, out *Output) (Ticket, error) { return q.AddVoter(a.id, out) })
	w.advance(5 * time.Second)
	if w.votes(w.leader(), a.id) {
		t.Fatal("it votes, and has nothing")
	}
	w.filter = nil
	w.awaitHealthy()
}

// A voter's new incarnation was added because the old one was silent. If the old one returns,
// it remains the voter.
func TestOldDiskThatComesBackVotes(t *testing.T) {
	w := calmWorld(t, plan{voters: 3})
	l := w.leader()
	a := w.others(l)[0]
	old := *a
	oldID := a.q.self.id
	a.q, a.save, a.disk, a.saved = nil, nil, nil, savedState{}
	w.filter = stuck(a.id)
	w.start(a)
	w.until("it is a learner", func() bool { return len(w.leader().q.Members()) == 4 })
	newID := a.q.self.id
	a.run++ // it stops, and the old one runs again
	run := a.run
	*a = old
	a.run, a.wakeAt = run, clock.Never
	a.q = nil
	w.filter = nil
	w.start(a)
	w.advance(10 * time.Second)
	if got := w.leader().q.Members(); len(got) != 3 || !slices.Contains(got, Member{a.id, incarnationOf(oldID), true}) {
		t.Fatalf("it is not as it was, without %s:\n%s", formatID(newID), w.show())
	}
}

// A voter that is no longer configured as one still votes after losing its disk. Only an
// operator removes voters.
func TestVoterWithANewDiskVotesThoughNotConfigured(t *testing.T) {
	w := calmWorld(t, plan{voters: 3})
	for _, a := range w.nodes {
		a.q, a.save = nil, nil
		a.voters = []NodeID{0, 1}
		if a.id == 2 {
			a.disk, a.saved = nil, savedState{}
		}
		w.start(a)
	}
	w.awaitHealthy()
}

func TestJoinIsRelayedOnce(t *testing.T) {
	w := calmWorld(t, plan{voters: 3})
	l := w.leader()
	a, b := w.others(l)[0], w.others(l)[1]
	w.until("nobody saves anything", func() bool { return a.save == nil && b.save == nil })
	join := &controlMessage{kind: msgJoin, id: raftID(7, 7), address: "x"}
	for _, c := range []struct {
		from NodeID
		to   []NodeID
	}{{7, []NodeID{l.id}}, {b.id, nil}} {
		var out Output
		a.q.Received(Message{From: c.from, To: a.id, control: join}, w.now, &out)
		var to []NodeID
		for _, m := range out.Messages {
			to = append(to, m.To)
		}
		if !slices.Equal(to, c.to) || (len(out.Joining) > 0) != (to != nil) {
			t.Fatalf("a join from %d goes to %v, want %v: %s", c.from, to, c.to, showOut(&out))
		}
	}
}

// A change that was lost with the leadership does not block later ones.
func TestLostChangeIsForgotten(t *testing.T) {
	w := calmWorld(t, plan{voters: 4})
	l := w.leader()
	gone := w.others(l)[0]
	l.cut = true
	var ticket Ticket
	w.call(l, func(q *Quorum, out *Output) {
		var err error
		if ticket, err = q.RemoveVoter(gone.id, out); err != nil {
			t.Fatal(err)
		}
		l.proposals[ticket] = "removed"
	})
	w.until("another leads", func() bool { n := w.leader(); return n != nil && n != l })
	l.cut = false
	w.commit("x")
	w.until("the ticket is lost", func() bool { return w.lost["removed"] })
	if !w.votes(w.leader(), gone.id) {
		t.Fatal("it was lost, and made")
	}
	w.until("the first leads again", func() bool {
		if n := w.leader(); n != nil && n != l {
			w.call(n, func(q *Quorum, out *Output) {
				q.self.raft.TransferLeader(l.q.self.id)
				q.run(out)
			})
		}
		return w.leader() == l
	})
	w.change(func(q *Quorum, out *Output) (Ticket, error) { return q.RemoveVoter(gone.id, out) })
}

// A node that reaches only a follower cannot help the leader commit.
func TestRelayedJoinDoesNotCountTowardsMajority(t *testing.T) {
	w := calmWorld(t, plan{voters: 3})
	l := w.leader()
	relay, unreachable := w.others(l)[0], w.others(l)[1]
	unreachable.cut = true
	w.advance(2 * l.q.self.cfg.electionTimeout())
	w.call(l, func(q *Quorum, out *Output) {
		join := &controlMessage{kind: msgJoin, id: unreachable.q.self.id}
		q.Received(Message{From: relay.id, To: l.id, quorum: q.self.members.quorum, control: join}, w.now, out)
		if _, err := q.RemoveVoter(relay.id, out); !errors.Is(err, ErrTooFewVoters) {
			t.Errorf("removing the only follower that the leader reaches: got %v, want %v", err, ErrTooFewVoters)
		}
	})
}

// A voter with a save in flight gets the commit of the leader's removal together with the transfer.
func TestTransferThatArrivesWithACommittedChange(t *testing.T) {
	w := calmWorld(t, plan{voters: 3})
	l := w.leader()
	var held []Message
	before := l.q.Applied()
	w.filter = func(m Message) bool {
		if m.From == l.id && m.raftMessage != nil && l.q.Applied() > before {
			held = append(held, m)
			return false
		}
		return true
	}
	w.change(func(q *Quorum, out *Output) (Ticket, error) { return q.RemoveVoter(l.id, out) })
	isTransfer := func(m Message) bool { return m.raftMessage.GetType() == raftpb.MsgTimeoutNow }
	w.until("the leader transfers", func() bool { return slices.ContainsFunc(held, isTransfer) })
	w.filter = nil
	target := w.nodes[held[slices.IndexFunc(held, isTransfer)].To]
	w.call(target, func(q *Quorum, out *Output) {
		for _, m := range held {
			if m.To == target.id {
				q.inbox.add(m)
			}
		}
		q.run(out)
	})
	w.advance(100 * time.Millisecond)
	if w.leader() != target {
		t.Fatalf("node %d has not taken over:\n%s", target.id, w.show())
	}
}
