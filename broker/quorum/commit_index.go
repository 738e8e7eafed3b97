package quorum

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/internal/assert"
)

// In etcd's raft a membership change takes effect when it is applied, and a follower learns
// the commit index only from a leader. That can deadlock. Suppose that a voter's demotion
// commits, and the leader dies when only the demoted node knows it. The others still need that
// node's vote, which it denies to any candidate with a shorter log, and it no longer campaigns
// itself.
//
// So a node that is asked for a vote sends its commit index to the candidate. A committed
// entry stays committed on every node, so a candidate that has the entry can apply it.
//
// The reverse deadlocks too: a learner has the longest log, but does not know that its promotion is
// committed. So a learner that is asked for a vote commits what the candidate has applied.

// sendCommitIndex responds to a vote request if there is no leader and the candidate's log
// reaches this node's commit index.
func (n *localNode) sendCommitIndex(m Message, out *Output) {
	st := n.raft.BasicStatus()
	commit := min(st.GetCommit(), n.lastIndex())
	if !n.bootstrapped() || st.Lead != raft.None || m.raftMessage.GetIndex() < commit {
		return
	}
	term, err := n.store.Term(commit)
	assertNoError(err)
	n.sendControl(m.From, &controlMessage{kind: msgCommit, id: n.id, index: commit, term: term}, out)
}

// raiseCommitIndex commits the entry at c, which the sender of m has committed, if there is no leader and this node has
// the entry.
func (n *localNode) raiseCommitIndex(m Message, c position) {
	st := n.raft.BasicStatus()
	sameQuorum := m.quorum != 0 && m.quorum == n.members.quorum
	if !sameQuorum || st.Lead != raft.None {
		return
	}
	// In StateCandidate this node is about to win: it has passed the pre-vote, or the leader has chosen it in a
	// transfer. Restarting raft, below, would end that campaign and leave the quorum without a leader for an election
	// timeout.
	if st.RaftState == raft.StateCandidate {
		return
	}
	if c.index <= st.GetCommit() || c.index > n.lastIndex() {
		return
	}
	// The entry at that index must be the one that the sender has committed.
	if term, err := n.store.Term(c.index); err != nil || term != c.term {
		return
	}
	// Restarting raft, below, would lose its unsaved state.
	if n.raft.HasReady() {
		return // the next campaign brings the message again
	}
	// Raft has no call to set the commit index. Restarting it loses at most a pre-vote.
	assert.Reached("quorum: commit index learned from a non-leader")
	n.hardState.commit = c.index
	assertNoError(n.startRaft(&n.members))
}

// skipCommitted returns an append without the entries that this node knows to be committed. Raft ignores an append that
// begins below its commit index, while the leader takes the newer commit index in it as delivered.
func (n *localNode) skipCommitted(m *raftpb.Message) *raftpb.Message {
	commit := n.raft.BasicStatus().GetCommit()
	if commit <= m.GetIndex() || commit-m.GetIndex() > uint64(len(m.Entries)) {
		return m
	}
	skipped := commit - m.GetIndex()
	last := m.Entries[skipped-1]
	if term, err := n.store.Term(commit); err != nil || term != last.GetTerm() {
		return m
	}
	return &raftpb.Message{
		Type: m.Type, From: m.From, To: m.To, Term: m.Term, Commit: m.Commit,
		Index: last.Index, LogTerm: last.Term, Entries: m.Entries[skipped:],
	}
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
