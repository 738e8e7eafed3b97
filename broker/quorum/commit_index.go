package quorum

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/storage/assert"
)

// In etcd's raft a membership change takes effect when it is applied, and a follower learns
// the commit index only from a leader. That can deadlock. Suppose that a voter's demotion
// commits, and the leader dies when only the demoted node knows it. The others still need that
// node's vote, which it denies to any candidate with a shorter log, and it no longer campaigns
// itself.
//
// So a node that is asked for a vote sends its commit index to the candidate. A committed
// entry stays committed on every node, so a candidate that has the entry can apply it.

// sendCommitIndex responds to a vote request if there is no leader and the candidate's log
// reaches this node's commit index.
func (q *Quorum) sendCommitIndex(m Message, out *Out) {
	st := q.raft.BasicStatus()
	commit := min(st.GetCommit(), q.lastIndex())
	if !q.bootstrapped() || st.Lead != raft.None || m.body.GetIndex() < commit {
		return
	}
	term, err := q.store.Term(commit)
	check(err)
	q.sendControl(m.From, &control{kind: msgCommit, id: q.id, index: commit, term: term}, out)
}

// handleCommitIndex raises the commit index if there is no leader and this node has the entry.
func (q *Quorum) handleCommitIndex(m Message) {
	st := q.raft.BasicStatus()
	c := m.control
	if q.fork != nil || m.quorum == 0 || m.quorum != q.members.quorum || st.Lead != raft.None || c.index <= st.GetCommit() || c.index > q.lastIndex() {
		return
	}
	if term, err := q.store.Term(c.index); err != nil || term != c.term {
		return
	}
	if q.raft.HasReady() {
		return // the next campaign brings the message again
	}
	// Raft has no call to set the commit index. Restarting it loses at most a candidacy.
	assert.Reached("quorum: commit index learned from a non-leader")
	q.hard.commit = c.index
	check(q.startRaft(&q.members))
}

// resumedStorage makes raft start with the membership at the applied index instead of the
// snapshot's.
type resumedStorage struct {
	*raft.MemoryStorage
	members *raftpb.ConfState
}

func (r resumedStorage) InitialState() (*raftpb.HardState, *raftpb.ConfState, error) {
	hard, _, err := r.MemoryStorage.InitialState()
	return hard, r.members, err
}
