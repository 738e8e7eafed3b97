package quorum

import (
	"slices"
	"strings"
	"testing"
	"time"
)

func (w *world) stopCleanly(a *actor) {
	w.call(a, func(q *Quorum, out *Output) { q.Stopping(w.clockOf(a), out) })
	a.restore(a.disk)
}

// pledgedWorld has a third voter that is cut off and taken for dead, and a copy of the giver's disk from before that.
func pledgedWorld(t testing.TB, wait time.Duration, giverLeads bool) (w *world, giver, holder, third *actor, old [][]byte) {
	w = calmWorld(t, plan{voters: 3, recovery: true, wait: wait})
	w.commit("first")
	w.advance(time.Second)
	holder = w.leader()
	giver, third = w.others(holder)[0], w.others(holder)[1]
	if giverLeads {
		giver, holder = holder, giver
	}
	old, third.cut = slices.Clone(giver.disk), true
	w.suspect(third, time.Millisecond)
	w.advance(5 * time.Second)
	w.commit("second")
	return w, giver, holder, third, old
}

func TestWitnessVouchesWithinTheLease(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		wait, down     time.Duration
		clean, resumes bool
	}{{45 * s, 11 * s, false, true}, {45 * s, 13 * s, false, false}, {45 * s, 35 * s, true, true}, {45 * s, 37 * s, true, false}, {-1, s, true, false}} {
		for _, leads := range []bool{false, true} {
			w, giver, _, _, old := pledgedWorld(t, c.wait, leads)
			if c.clean {
				w.stopCleanly(giver)
			}
			giver.restore(old)
			w.advance(c.down)
			w.start(giver)
			if w.advance(3 * s); (w.leader() != nil) != c.resumes {
				t.Fatalf("%+v:\n%s", c, w.show())
			}
		}
	}
}

func TestReturningVoterWaitsOnlyIfTheHolderHasFailed(t *testing.T) {
	for overlap, limit := range map[time.Duration]time.Duration{time.Second: 4 * time.Second, 0: maxPledge + 4*time.Second} {
		w, _, holder, third, _ := pledgedWorld(t, time.Minute, false)
		third.cut = false
		w.advance(overlap)
		holder.restore(holder.disk)
		if w.advance(limit); w.leader() == nil {
			t.Errorf("no leader %v after an overlap of %v:\n%s", limit, overlap, w.show())
		}
	}
}

func TestRepeatedAndLatePledgeMessagesChangeNothing(t *testing.T) {
	w, giver, holder, third, _ := pledgedWorld(t, time.Minute, false)
	var sent []Message
	w.filter = func(m Message) bool {
		if m.From == giver.id && m.control != nil && m.control.kind >= msgPledge {
			sent = append(sent, m)
		}
		return true
	}
	for _, third.cut = range []bool{true, false, true} {
		w.suspect(third, time.Millisecond)
		w.advance(5 * time.Second)
		replay := slices.Clone(sent)
		w.advance(time.Second)
		before := *holder.q.witness
		for _, m := range replay {
			if w.deliver(m.Marshal()); *holder.q.witness != before {
				t.Fatalf("%v has changed %+v to %+v", m, before, *holder.q.witness)
			}
		}
	}
	if !slices.ContainsFunc(sent, func(m Message) bool { return m.control.kind == msgRelease }) {
		t.Error("no release was repeated")
	}
}

func TestUnlimitedWaitTrustsNoWitness(t *testing.T) {
	w, giver, _, _, old := pledgedWorld(t, time.Minute, false)
	giver.restore(old)
	w.wait = -1
	w.start(giver)
	if w.advance(5 * time.Second); !giver.q.Recovering() {
		t.Error("the voter has rejoined")
	}
}

func TestVoterThatReturnsAsPledgesBeginEndsThem(t *testing.T) {
	for away := 2900 * time.Millisecond; away < 3500*time.Millisecond; away += 50 * time.Millisecond {
		w := calmWorld(t, plan{voters: 3, recovery: true, wait: time.Minute})
		w.commit("first")
		leader := w.leader()
		third := w.others(leader)[0]
		third.cut = true
		w.suspect(third, time.Millisecond)
		w.advance(away)
		third.cut = false
		w.advance(2 * time.Second)
		leader.restore(leader.disk)
		if w.advance(4 * time.Second); w.leader() == nil {
			t.Errorf("no failover after the third voter was away for %v", away)
		}
	}
}

func TestMalformedPledgesAreRejected(t *testing.T) {
	for name, corrupt := range map[string]func(*pledge){
		"nothing":           func(*pledge) {},
		"its stamp":         func(p *pledge) { p.sent.at = -1 },
		"the echoed stamp":  func(p *pledge) { p.seen.at = -1 },
		"its length":        func(p *pledge) { p.length = -1 },
		"the absent member": func(p *pledge) { p.absent = 0 },
	} {
		p := pledge{sent: stamp{2, 5}, seen: stamp{4, 3}, length: time.Second, absent: raftID(2, 1)}
		corrupt(&p)
		m, err := UnmarshalMessage(Message{From: 1, control: &controlMessage{kind: msgPledge, id: raftID(1, 1), pledge: p}}.Marshal())
		if (err == nil) != (name == "nothing") {
			t.Errorf("with %s corrupt, the error is %v", name, err)
		}
		if err == nil && !strings.HasSuffix(m.String(), "pledge") {
			t.Errorf("a pledge prints as %q", m)
		}
	}
}

func TestResponseVouchesOnlyWithItsFlagSet(t *testing.T) {
	list := examples(t)
	plain := list[slices.IndexFunc(list, func(m Message) bool { return m.control != nil && m.control.response != nil })].Marshal()
	for flag, want := range map[byte]bool{0: false, 1: true} {
		m, err := UnmarshalMessage(append(slices.Clip(plain), flag))
		if err != nil || m.control.response.vouches != want {
			t.Errorf("the flag %d gives %+v, %v", flag, m.control, err)
		}
	}
}

// A lease that counted from such a stamp would outlast its giver's.
func TestPledgeThatEchoesAnUnsentStampIsNotHeld(t *testing.T) {
	w, giver, holder, _, _ := pledgedWorld(t, time.Minute, false)
	p, before := giver.q.witness.given.next, holder.q.witness.held
	p.sent = stamp{giver.q.self.nonce, giver.q.witness.lastSent + 1}
	p.seen.at = holder.q.witness.lastSent.Add(time.Hour)
	control := &controlMessage{kind: msgPledge, id: giver.q.self.id, pledge: p}
	w.deliver(Message{From: giver.id, To: holder.id, quorum: giver.q.self.members.quorum, control: control}.Marshal())
	if holder.q.witness.lastReceived != p.sent {
		t.Fatal("the pledge has not arrived")
	}
	if held := holder.q.witness.held; held != before {
		t.Errorf("the lease has changed from %+v to %+v", before, held)
	}
}

func TestOnlyAMemberHasWaitedBesideAnAbsentVoter(t *testing.T) {
	const stranger = 9
	w := calmWorld(t, plan{voters: 3, recovery: true, wait: time.Minute})
	running := w.leader()
	restarted, absent := w.others(running)[0], w.others(running)[1]
	absent.cut = true
	restarted.restore(restarted.disk)
	w.start(restarted)
	w.advance(20 * time.Second)
	if waited := running.q.WaitedBeside(restarted.id, absent.id, 0); waited < 10*time.Second || waited > 20*time.Second {
		t.Errorf("the restarted voter has waited for %v", waited)
	}
	if waited := running.q.WaitedBeside(stranger, absent.id, 0); waited != 0 {
		t.Errorf("an unknown node has waited for %v", waited)
	}
	for node, want := range map[NodeID]bool{restarted.id: true, absent.id: false, stranger: false} {
		if running.q.InContact(node) != want {
			t.Errorf("node %d in contact: want %t", node, want)
		}
	}
}
