package quorum

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/clock"
)

func (w *world) restartAll(nodes ...*actor) {
	for _, a := range nodes {
		a.restore(a.disk)
		w.start(a)
	}
	w.until("one of them leads", func() bool { return slices.Contains(nodes, w.leader()) })
}

// restoreAllBut commits entries that only the last node keeps: it cuts that node off, and
// stops the others with their disks from before.
func (w *world) restoreAllBut(restarts int) (newer *actor, restored []*actor) {
	w.commit("shared")
	w.advance(time.Second)
	newer, restored = w.nodes[len(w.nodes)-1], w.nodes[:len(w.nodes)-1]
	var copies [][][]byte
	for _, a := range restored {
		copies = append(copies, slices.Clone(a.disk))
	}
	for range restarts {
		w.restartAll(w.nodes...)
	}
	for i := range 5 {
		w.commit(fmt.Sprint("newer", i))
	}
	w.advance(time.Second)
	newer.cut = true
	for i, a := range restored {
		a.restore(copies[i])
	}
	return newer, restored
}

func TestNewerNodeWinsIfItReturnsInTime(t *testing.T) {
	w := calmWorld(t, plan{voters: 3, recovery: true})
	newer, restored := w.restoreAllBut(1)
	for _, a := range restored {
		w.start(a)
	}
	w.advance(30 * time.Second)
	newer.cut = false
	w.awaitHealthy()
	w.verify(w.leader())
}

func TestNewerNodeDoesNotFollowARestoredMajority(t *testing.T) {
	for _, c := range []struct {
		name string
		plan plan
		// Restarts of each history raise its term. With the same number, terms are reused.
		newerRestarts, restarts, entries int
		snapshot, running                bool
	}{
		{name: "shorter log", newerRestarts: 1},
		{name: "same term and indexes", newerRestarts: 1, entries: 5},
		{name: "lower term", newerRestarts: 3, entries: 20},
		{name: "higher term", restarts: 3, entries: 20},
		{name: "snapshot far ahead", newerRestarts: 1, restarts: 2, entries: maxCatchUpEntries + 50, snapshot: true},
		{name: "newer node kept running", newerRestarts: 1, entries: 20, running: true},
		{name: "observer of a sole voter", plan: plan{voters: 1, others: 1}, newerRestarts: 1, entries: 20},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.plan.recovery = true; c.plan.voters == 0 {
				c.plan.voters = 3
			}
			w := calmWorld(&failureRecorder{TB: t}, c.plan) // the world's checks see two histories
			w.wait = time.Second
			newer, restored := w.restoreAllBut(c.newerRestarts)
			for range 1 + c.restarts {
				w.restartAll(restored...)
			}
			for i := range c.entries {
				w.commit(fmt.Sprint("other", i))
			}
			l := w.leader()
			if c.snapshot {
				data, _ := json.Marshal(l.state)
				w.call(l, func(q *Quorum, out *Output) { q.Compact(q.Applied(), data, out) })
			}
			w.advance(3 * time.Second)
			before, led := slices.Clone(newer.disk), l.q.Leader()
			if newer.cut = false; !c.running {
				newer.restore(newer.disk)
				w.start(newer)
			}
			w.advance(10 * time.Second)
			if f := newer.q.Fork(); f == nil || f.Leader != l.id || newer.q.Leader().Node != NoNode {
				t.Fatalf("fork %+v:\n%s", f, w.show())
			}
			if !reflect.DeepEqual(newer.disk, before) {
				t.Fatal("its disk has changed")
			}
			if l.q.Leader() != led {
				t.Fatalf("it has disturbed the majority:\n%s", w.show())
			}
			// It does not make the others wait at their next start.
			w.wait = -1
			w.restartAll(restored...)
		})
	}
}

// The old leader still believes that it leads, since its clock stood still.
func TestPausedLeaderDoesNotStopARestoredMajority(t *testing.T) {
	w := calmWorld(&failureRecorder{TB: t}, plan{voters: 3, recovery: true})
	w.wait = time.Second
	w.commit("shared")
	w.advance(time.Second)
	old := w.leader()
	restored := slices.DeleteFunc(slices.Clone(w.nodes), func(a *actor) bool { return a == old })
	copies := [][][]byte{slices.Clone(restored[0].disk), slices.Clone(restored[1].disk)}
	w.commit("newer")
	w.advance(time.Second)
	paused := old.q
	old.q = nil
	for i, a := range restored {
		a.restore(copies[i])
	}
	w.restartAll(restored...)
	for i := range 5 {
		w.commit(fmt.Sprint("other", i))
	}
	old.q, old.wakeAt = paused, clock.Never
	w.scheduleWake(old)
	w.advance(10 * time.Second)
	if old.q.Fork() == nil || restored[0].q.Fork() != nil || restored[1].q.Fork() != nil {
		t.Fatalf("only the old leader should have stopped:\n%s", w.show())
	}
}

// A voter that went back to when it was the only one elects itself.
func TestFormerSoleVoterDoesNotStopTheMajority(t *testing.T) {
	w := calmWorld(&failureRecorder{TB: t}, plan{voters: 1, others: 2, recovery: true})
	w.commit("shared")
	first := w.nodes[0]
	before := slices.Clone(first.disk)
	for _, a := range w.nodes[1:] {
		w.until("it votes", func() bool {
			w.call(first, func(q *Quorum, out *Output) { _, _ = q.AddVoter(a.id, out) })
			return w.votes(first, a.id)
		})
	}
	w.commit("newer")
	w.advance(time.Second)
	first.restore(before)
	w.start(first)
	w.until("it finds the fork", func() bool { return first.q.Fork() != nil })
	if w.nodes[1].q.Fork() != nil || w.nodes[2].q.Fork() != nil || w.warnings[warnMinorityFork] == 0 {
		t.Fatalf("warnings %v:\n%s", w.warnings, w.show())
	}
}

// Two logs share a prefix, and then each gets terms of its own leaders.
func TestTermHistoriesAgreeUpToTheFork(t *testing.T) {
	type log struct {
		terms       termHistory
		term, index uint64
	}
	rapid.Check(t, func(t *rapid.T) {
		add := func(l *log, e *raftpb.Entry) {
			l.index++
			e.Term, e.Index = new(l.term), new(l.index)
			l.terms, _ = l.terms.withEntry(e)
		}
		data := func(l *log) {
			for range rapid.IntRange(0, 3).Draw(t, "entries") {
				add(l, &raftpb.Entry{Data: []byte("x")})
			}
		}
		grow := func(l *log, terms int, nonce uint64) {
			for range terms {
				l.term += rapid.Uint64Range(1, 2).Draw(t, "term")
				add(l, &raftpb.Entry{})
				add(l, &raftpb.Entry{Type: raftpb.EntryConfChangeV2.Enum(), Data: change{kind: keepMembers, id: raftID(0, 1), nonce: nonce}.encode()})
				data(l)
			}
		}
		var shared log
		grow(&shared, rapid.SampledFrom([]int{0, 1, 3, maxTerms}).Draw(t, "shared"), 2)
		a, b := shared, shared
		data(&a)
		grow(&a, rapid.IntRange(1, 3).Draw(t, "a"), 4)
		grow(&b, rapid.IntRange(1, 3).Draw(t, "b"), 6)
		if !a.terms.agrees(shared.terms, shared.index) || !shared.terms.agrees(a.terms, shared.index) {
			t.Fatal("a log disagrees with its prefix")
		}
		if end := min(a.index, b.index); a.terms.agrees(b.terms, end) || b.terms.agrees(a.terms, end) {
			t.Fatal("forked logs agree")
		}
		f := decoder{rest: a.terms.appendTo(nil)}
		if got := f.termHistory(); f.failed || !slices.Equal(got, a.terms) {
			t.Fatalf("decoded %v, want %v", got, a.terms)
		}
	})
}
