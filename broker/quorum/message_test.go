package quorum

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

func TestMarshalledMessagesAreToldApart(t *testing.T) {
	votes := 0
	for _, m := range examples(t) {
		b := m.Marshal()
		if m.raftMessage == nil {
			if got := KindOf(b); got != -int(m.control.kind) {
				t.Errorf("%v is of sort %d", m, got)
			}
			continue
		}
		kind := m.raftMessage.GetType()
		if got := KindOf(b); got != int(kind) {
			t.Errorf("%v is of sort %d", m, got)
		}
		var want Vote
		switch from := m.raftMessage.GetFrom(); {
		case kind == raftpb.MsgVote: // a candidate votes for itself
			want = Vote{from, from, Term(m.raftMessage.GetTerm())}
		case kind == raftpb.MsgVoteResp && !m.raftMessage.GetReject():
			want = Vote{from, m.raftMessage.GetTo(), Term(m.raftMessage.GetTerm())}
		}
		got, ok := VoteOf(b)
		if got != want || ok != (want != Vote{}) {
			t.Errorf("%v: vote %+v, %v", m, got, ok)
		}
		if ok {
			votes++
		}
	}
	if votes < 2 {
		t.Errorf("%d votes", votes)
	}
}
