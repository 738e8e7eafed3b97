package quorum

import (
	"fmt"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/pawlbroker/pawl/internal/assert"
)

// Raft assumes that a member keeps what it has acknowledged, and never lowers its
// match index within a term. A member restored from older files breaks that assumption,
// and may get a heartbeat that commits an entry which it no longer has. The member rejects
// that commit index (checkHeartbeat), and the leader then forgets the member's match index
// (maybeResetProgress). This uses only raft's own messages.

// checkHeartbeat returns the heartbeat to pass to raft, which would commit up to its
// index without comparing entries. If this node cannot tell that it has the leader's
// entry there, it rejects the index and keeps its own commit index.
func (n *localNode) checkHeartbeat(m *raftpb.Message, out *Output) *raftpb.Message {
	st := n.raft.BasicStatus()
	commit := m.GetCommit()
	// The heartbeat is stale, or commits nothing new.
	if m.GetTerm() < st.GetTerm() || commit <= st.GetCommit() {
		return m
	}
	// An entry of the leader's own term can only have come from that leader.
	if term, err := n.store.Term(commit); err == nil && term == m.GetTerm() {
		return m
	}
	if last := n.lastIndex(); commit > last {
		n.warnWithDetail(n.cfg.ID, warnLostOwnEntries, fmt.Sprintf("acknowledged entry %d, but the log ends at %d", commit, last), out)
	}
	// Respond as if an append at that index had failed, which makes the leader reset this node's progress.
	out.Messages = append(out.Messages, n.wrapRaftMessage(&raftpb.Message{
		Type: raftpb.MsgAppResp.Enum(), From: m.To, To: m.From, Term: m.Term,
		Reject: new(true), Index: &commit, RejectHint: new(min(commit, n.lastIndex())),
	}))
	m = proto.CloneOf(m)
	m.Commit = nil
	return m
}

// maybeResetProgress resets a member's progress if m rejects an index that the member has
// acknowledged, and reports whether it did. If m is merely an old, delayed rejection, the
// needless reset costs only one probe of the member's log.
func (n *localNode) maybeResetProgress(m *raftpb.Message, out *Output) bool {
	if m.GetType() != raftpb.MsgAppResp || !m.GetReject() {
		return false
	}
	st := n.raft.BasicStatus()
	id := m.GetFrom()
	p, ok := n.progress(id)
	leadsTerm := st.RaftState == raft.StateLeader && st.GetTerm() == m.GetTerm()
	// The rejection of an index that was never acknowledged is raft's normal probing.
	wasAcknowledged := ok && p.Match > 0 && m.GetIndex() <= p.Match
	if !leadsTerm || !wasAcknowledged {
		return false
	}
	assert.Reached("quorum: match index of a member reset")
	if m.GetRejectHint() < m.GetIndex() { // the member's log ends before the index
		n.warnWithDetail(nodeOf(id), warnLostEntries, fmt.Sprintf("acknowledged entry %d, but has at most %d", p.Match, m.GetRejectHint()), out)
	}
	n.resetProgress(id)
	return true
}

// resetProgress makes raft probe a member again. Raft has no call for that, so the
// member is removed from this node's configuration and added back. Meanwhile a
// placeholder that acknowledges nothing takes a voter's place, because raft would
// commit with the smaller majority. The placeholder has this node's node id, so the
// sender drops its messages.
func (n *localNode) resetProgress(id uint64) {
	apply := func(kind changeKind, id uint64) {
		n.raft.ApplyConfChange(&raftpb.ConfChange{Type: kind.Enum(), NodeId: &id})
	}
	if !n.members.isVoter(id) {
		apply(removeMember, id)
		apply(addLearner, id)
		return
	}
	placeholder := raftID(n.cfg.ID, 0) // no member has incarnation 0
	apply(addVoter, placeholder)
	apply(removeMember, id)
	apply(addVoter, id)
	apply(removeMember, placeholder)
}
