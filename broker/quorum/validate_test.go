package quorum

import (
	"encoding/binary"
	"io"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
)

// from returns a message from a to another node, in a's quorum and the receiver's term.
func from(a, to *actor, m *raftpb.Message) Message {
	if m.Term == nil {
		term := to.q.self.raft.BasicStatus().GetTerm()
		m.Term = &term
	}
	m.From, m.To = &a.q.self.id, &to.q.self.id
	return Message{From: a.id, To: to.id, quorum: a.q.self.members.quorum, raftMessage: m, nonce: a.q.self.nonce}
}

// receive delivers a message, completes the node's saves, and returns what it sends.
func (w *world) receive(a *actor, m Message) []Message {
	w.until("it saves nothing", func() bool { return a.save == nil })
	var out Output
	a.q.Received(m, w.now, &out)
	said := out.Messages
	for a.q.Saving() {
		save := out.Save
		out = Output{}
		a.save = save
		a.put(len(save.Records))
		a.q.Saved(&out)
		said = append(said, out.Messages...)
	}
	return said
}

// A follower can neither confirm a read that was not requested nor acknowledge entries that
// the leader lacks.
func TestLeaderIgnoresImpossibleResponses(t *testing.T) {
	w := calmWorld(t, plan{voters: 3})
	l := w.leader()
	a, b := w.others(l)[0], w.others(l)[1]
	w.read(l)
	w.until("it is answered", func() bool { return w.reads == 1 })
	many := uint64(1) << 40
	for _, x := range []*actor{a, b} {
		w.receive(l, from(x, l, &raftpb.Message{Type: raftpb.MsgHeartbeatResp.Enum(), Context: binary.LittleEndian.AppendUint64(nil, many)}))
	}
	w.receive(l, from(a, l, &raftpb.Message{Type: raftpb.MsgAppResp.Enum(), Index: &many}))
	for _, m := range l.q.Status(w.now).Members {
		if m.Match > Index(l.q.self.lastIndex()) {
			t.Fatalf("it believes that node %d has entry %d", m.Node, m.Match)
		}
	}
	w.commit("x")
	w.read(l)
	w.until("it is answered", func() bool { return w.reads == 2 })
}

// A node without a quorum does not vote, and accepts no entries before it has the membership.
func TestNodeWithoutAQuorumDoesNotVote(t *testing.T) {
	w := newWorld(t, 1, plan{voters: 3, others: 1, reliable: true, idle: true}, io.Discard)
	w.filter = func(m Message) bool { return m.control == nil || m.control.kind != msgJoin }
	w.until("a quorum is founded", func() bool { return w.leader() != nil && w.nodes[3].q != nil && w.nodes[3].save == nil })
	l, a := w.leader(), w.nodes[3]
	term, index := uint64(9), uint64(100)
	for _, kind := range []raftpb.MessageType{raftpb.MsgVote, raftpb.MsgPreVote} {
		if said := w.receive(a, from(l, a, &raftpb.Message{Type: kind.Enum(), Term: &term, LogTerm: &term, Index: &index})); len(said) > 0 {
			t.Fatalf("it was asked for its vote, and says %v", said)
		}
	}
	zero, one := uint64(0), uint64(1)
	m := from(l, a, &raftpb.Message{Type: raftpb.MsgApp.Enum(), Term: &term, LogTerm: &zero, Index: &zero, Commit: &one,
		Entries: []*raftpb.Entry{{Term: &one, Index: &one, Data: []byte("x")}}})
	if m, err := UnmarshalMessage(m.Marshal()); err == nil {
		t.Fatalf("%v is taken for a message", m)
	}
	gap := uint64(7)
	m.raftMessage.Index, m.raftMessage.LogTerm = &one, &one
	m.raftMessage.Entries[0].Index = &gap
	if m, err := UnmarshalMessage(m.Marshal()); err == nil {
		t.Fatalf("%v is taken for a message", m)
	}
}

// A node ignores another quorum, and abandons its own only if it has never voted in it.
func TestOtherQuorumIsIgnored(t *testing.T) {
	w := calmWorld(t, plan{voters: 3})
	l := w.leader()
	a := w.others(l)[0]
	w.until("it saves nothing", func() bool { return a.save == nil })
	term := uint64(50)
	for _, kind := range []raftpb.MessageType{raftpb.MsgVote, raftpb.MsgHeartbeat, raftpb.MsgApp} {
		m := from(w.others(l)[1], a, &raftpb.Message{Type: kind.Enum(), Term: &term, LogTerm: &term, Index: &term})
		m.quorum = raftID(0, 12345)
		var out Output
		a.q.self.warned = nil
		a.q.Received(m, w.now, &out)
		if len(out.Messages) > 0 || out.Save != nil || len(out.Warnings) != 1 || a.q.Leader().Term >= 50 {
			t.Fatalf("it was told %v, and says %s", m, showOut(&out))
		}
	}
	join := Message{From: 3, To: l.id, quorum: raftID(0, 12345), control: &controlMessage{kind: msgJoin, id: raftID(3, 5)}}
	if said := w.receive(l, join); len(said) != 1 || said[0].control.reason != rejectedOtherQuorum {
		t.Fatalf("who belongs to another quorum asks to join, and it says %v", said)
	}
}

// A lone voter's vote for itself need not be saved at once. One for another must.
func TestLoneVoterSavesItsVoteForAnother(t *testing.T) {
	w := newWorld(t, 1, plan{voters: 1, others: 1, reliable: true, idle: true}, io.Discard)
	w.until("it leads", func() bool { return w.leader() != nil && w.nodes[1].q != nil && w.nodes[1].save == nil })
	a, b := w.nodes[0], w.nodes[1]
	a.q, a.save = nil, nil
	w.now++
	w.start(a)
	term, index := uint64(9), uint64(100)
	m := from(b, a, &raftpb.Message{Type: raftpb.MsgVote.Enum(), Term: &term, LogTerm: &term, Index: &index})
	m.quorum = a.q.self.members.quorum
	var out Output
	a.q.Received(m, w.now, &out)
	if len(out.Messages) > 0 && out.Messages[0].raftMessage != nil || out.Save == nil {
		t.Fatalf("it was asked for its vote, and says before it has saved it: %s", showOut(&out))
	}
	said := slices.Clone(out.Messages)
	a.save = out.Save
	a.put(len(out.Save.Records))
	out = Output{}
	a.q.Saved(&out)
	for _, m := range append(said, out.Messages...) {
		w.checkDurable(a, m)
	}
	if a.saved.hardState.vote != b.q.self.id {
		t.Fatalf("on disk is %+v", a.saved.hardState)
	}
}

// A founder with a new disk ignores hellos addressed to its old incarnation, and the others
// ignore the old incarnation's announcement.
func TestFounderWithANewDiskAsksAnew(t *testing.T) {
	founder := func(incarnation uint64) (*Quorum, [2]Message) {
		w := newWorld(t, incarnation, plan{voters: 3, reliable: true, idle: true}, io.Discard)
		var hellos [2]Message
		w.filter = func(m Message) bool {
			if m.control != nil && m.control.kind == msgHello && m.To == 0 && m.quorum == 0 && m.control.seenID != 0 {
				hellos[m.From-1] = m
			}
			return m.control == nil || m.control.kind != msgBootstrap
		}
		w.advance(time.Second)
		if !w.nodes[0].q.self.bootstrapped() || w.nodes[1].q.self.bootstrapped() {
			t.Fatalf("only the first is to be in the quorum:\n%s", w.show())
		}
		return w.nodes[0].q, hellos
	}
	_, stale := founder(1)
	w := newWorld(t, 2, plan{voters: 3, reliable: true, idle: true}, io.Discard)
	w.filter = func(Message) bool { return false }
	w.advance(time.Second)
	for _, m := range stale {
		w.receive(w.nodes[0], m)
	}
	if w.nodes[0].q.self.bootstrapped() {
		t.Fatal("it founded a quorum on what was not said to it")
	}

	old, _ := founder(1)
	a := w.nodes[1]
	ms := initialMembership(old.self.id, []uint64{old.self.id, a.q.self.id, w.nodes[2].q.self.id})
	w.receive(a, Message{From: 0, To: 1, control: &controlMessage{kind: msgHello, id: w.nodes[0].q.self.id, nodes: []NodeID{0, 1, 2}}})
	w.receive(a, Message{From: 0, To: 1, quorum: old.self.id, control: &controlMessage{kind: msgBootstrap, id: old.self.id, members: ms}})
	if a.q.self.bootstrapped() {
		t.Fatal("it adopts a quorum of a founder that is no more")
	}
}
