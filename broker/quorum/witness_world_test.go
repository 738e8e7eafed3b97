package quorum

import (
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/testutil/longtest"
)

// A witnessWorld keeps changing which node is away. Reports of dead processes are often false.
type witnessWorld struct {
	*world
	// lost has, for each link, a bit for each class of messages that it loses.
	lost      [4][4]uint
	late      []Message         // lost messages of pledges, which may arrive after all
	voted     map[uint64]uint64 // the highest term in which each member has voted for another, or led
	forgetful *actor            // the node that returns from old copies, or nil
	checks    int
}

var classNames = []string{"raft", "append", "control", "pledge", "release", "released"}

const allClasses = 1<<6 - 1

func classOf(m Message) uint {
	switch {
	case m.raftMessage.GetType() == raftpb.MsgApp:
		return 2
	case m.control == nil:
		return 1
	case m.control.kind < msgPledge:
		return 4
	}
	return 8 << (m.control.kind - msgPledge)
}

func (w *witnessWorld) carry(m Message) bool {
	if v, ok := VoteOf(m.Marshal()); ok && v.Voter != v.Candidate || m.raftMessage != nil && isLeaderMessage(m.raftMessage) {
		w.voted[m.senderID()] = max(w.voted[m.senderID()], m.raftMessage.GetTerm())
	}
	w.checkWitnesses()
	isLost := w.lost[m.From][m.To]&classOf(m) != 0
	if isLost && m.control != nil && m.control.kind >= msgPledge {
		w.late = append(w.late, m)
	}
	return !isLost
}

func (w *witnessWorld) checkWitnesses() {
	for _, a := range w.nodes {
		for _, giver := range w.nodes {
			if a != giver && a.q != nil && !a.q.Saving() {
				w.checkWitness(a, giver.saved.id)
			}
		}
	}
}

// checkWitness checks that nothing would be lost if the giver restarted now with an old disk, and a vouched for it.
func (w *witnessWorld) checkWitness(a *actor, giver uint64) {
	witness, self := *a.q.witness, a.q.self
	defer func(now clock.Instant) { self.now = now }(self.now)
	self.now = w.clockOf(a)
	if !witness.vouches(&controlMessage{id: giver, nonce: 1 << 63}) {
		return
	}
	w.checks++
	newest := position{index: uint64(w.top)}
	fmt.Sscan(w.chosen[w.top], &newest.term)
	if self.lastPosition().before(newest) {
		w.t.Fatalf("at %v node %d would vouch without the committed entry %v:\n%s", w.now, a.id, newest, w.show())
	}
	if term := w.voted[giver]; self.hardState.term < term {
		w.t.Fatalf("at %v node %d would vouch without knowing of term %d:\n%s", w.now, a.id, term, w.show())
	}
}

// moveAway cuts one node off. Each link may instead lose only some classes of messages.
func (w *witnessWorld) moveAway() {
	away, partialPercent := w.any(), w.rng.IntN(3)*25
	for _, from := range w.nodes {
		for _, to := range w.nodes {
			switch lost := &w.lost[from.id][to.id]; {
			case w.chance(partialPercent):
				*lost = w.rng.UintN(allClasses) & w.rng.UintN(allClasses+1)
			case from == away || to == away:
				*lost = allClasses
			default:
				*lost = 0
			}
		}
	}
	w.suspect(away, time.Second)
}

func (w *witnessWorld) restart(a *actor) {
	if w.chance(50) {
		w.stopCleanly(a)
	}
	a.restore(a.disk)
	if a == w.forgetful {
		a.restore(w.copies[max(0, len(w.copies)-1-w.rng.IntN(4))])
	}
	w.after(w.upTo(time.Second), func() { w.start(a) })
}

// changeVoter adds or removes a voter. A forgetful one is tolerated only among three or more.
func (w *witnessWorld) changeVoter() {
	if w.forgetful != nil || w.chance(50) {
		w.operate()
	} else {
		w.removeVoter(w.any())
	}
}

func (w *witnessWorld) removeVoter(a *actor) {
	l := w.leader()
	if l == nil {
		return
	}
	w.call(l, func(q *Quorum, out *Output) {
		if ticket, err := q.RemoveVoter(a.id, out); err == nil {
			l.proposals[ticket] = ""
		}
	})
}

func (w *witnessWorld) step(operatorPercent int) {
	if w.forgetful != nil {
		w.copies = append(w.copies, slices.Clone(w.forgetful.disk))
	}
	if w.chance(70) {
		w.moveAway()
	}
	if w.chance(40) {
		w.restart(w.any())
	}
	if w.chance(10) {
		w.any().pausedUntil = w.now.Add(w.upTo(10 * time.Second))
	}
	length := w.upTo([]time.Duration{time.Second, 8 * time.Second, 8 * time.Second, 25 * time.Second}[w.rng.IntN(4)])
	for range 8 {
		w.advance(length / 8)
		if l := w.leader(); l != nil {
			w.propose(l)
		}
		if w.chance(operatorPercent) {
			w.changeVoter()
		}
		if len(w.late) > 0 {
			w.deliver(w.late[len(w.late)-1-w.rng.IntN(1+w.rng.IntN(min(len(w.late), 200)))].Marshal())
		}
	}
}

// TestWitnessWorlds combines pledges with broken links, restarts, pauses, drifting clocks and changes of voters. Either
// the recovery wait never expires and one node returns from old copies, or it is short.
func TestWitnessWorlds(t *testing.T) {
	longtest.Skip(t)
	checks := 0
	for seed := range 3 * *worldSeeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { checks += runWitnessWorld(t, seed) })
	}
	if checks == 0 {
		t.Error("no node has held a pledge")
	}
}

func runWitnessWorld(t *testing.T, seed uint64) (checks int) {
	wait := []time.Duration{time.Hour, time.Hour, 5 * time.Second}[seed%3]
	p := plan{voters: 3, others: int(seed % 2), recovery: true, reliable: true, idle: true, delays: true, wait: wait}
	w := witnessWorld{world: newWorld(t, seed, p, io.Discard), voted: map[uint64]uint64{}}
	for _, a := range w.nodes {
		a.driftPercent = clock.Instant(w.rng.IntN(2)*20 - 10)
	}
	w.awaitHealthy()
	for _, data := range []string{"first", "second"} { // the second makes the commit of the first durable
		w.commit(data)
		w.advance(2 * time.Second)
	}
	if wait == time.Hour && w.chance(70) {
		w.forgetful = w.nodes[w.rng.IntN(3)]
	}
	w.calm, w.filter = false, w.carry
	operatorPercent := []int{0, 3, 40}[w.rng.IntN(3)]
	for range 25 {
		w.step(operatorPercent)
	}
	w.filter = nil
	w.advance(10 * time.Second) // pauses end
	w.work()
	w.settle()
	return w.checks
}
