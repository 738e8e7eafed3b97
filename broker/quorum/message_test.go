package quorum

import (
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

func TestMarshalledMessagesAreToldApart(t *testing.T) {
	votes := 0
	for _, m := range examples(t) {
		b := m.Marshal()
		if m.body == nil {
			if got := SortOf(b); got != -int(m.control.kind) {
				t.Errorf("%v is of sort %d", m, got)
			}
			continue
		}
		kind := m.body.GetType()
		if got := SortOf(b); got != int(kind) {
			t.Errorf("%v is of sort %d", m, got)
		}
		var want Vote
		switch from := m.body.GetFrom(); {
		case kind == raftpb.MsgVote: // a candidate votes for itself
			want = Vote{from, from, Term(m.body.GetTerm())}
		case kind == raftpb.MsgVoteResp && !m.body.GetReject():
			want = Vote{from, m.body.GetTo(), Term(m.body.GetTerm())}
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
