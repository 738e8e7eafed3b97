package quorum

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/storage/assert"
)

// A majority that has lost entries can commit others in their place. Raft would not
// notice, so a node compares term histories (terms.go) before it follows a leader or
// votes for a candidate. Vote requests and a leader's first appends carry the history,
// so an election takes no extra round trip. Otherwise the node sends a query.

// Fork reports that a leader has committed entries that contradict this node's. The
// node then takes no part in the quorum, and saves no entries.
type Fork struct {
	Node, Leader NodeID
	// Committed and LeaderCommitted are where the two histories ended at that time.
	Committed, LeaderCommitted Index
}

// Cause describes the fork to an operator.
func (f *Fork) Cause() string {
	return fmt.Sprintf("node %d has committed metadata changes (up to entry %d) that controller %d lacks (at entry %d): "+
		"voters were restored from older copies of their data directories", f.Node, f.Committed, f.Leader, f.LeaderCommitted)
}

// NextStep tells an operator how to end the fork.
func (f *Fork) NextStep() string {
	return fmt.Sprintf("to keep node %[1]d's history, stop all nodes, run pawl recover quorum on its data directory and start the others with empty ones; "+
		"to keep the controller's, stop node %[1]d, save its records with pawl dump --records and start it with an empty data directory", f.Node)
}

// Fork returns the fork that this node has found, or nil.
func (q *Quorum) Fork() *Fork { return q.fork }

// leaderSession identifies a leader's process in one term.
type leaderSession struct{ id, term, nonce uint64 }

// maxVerified leaves room for deposed leaders that still send heartbeats.
const maxVerified = 4

// contradicts reports whether another node's log and this one's cannot belong to one
// history. The result does not depend on how old the summary is.
func (q *Quorum) contradicts(other *logSummary) bool {
	return !q.summary().terms.agrees(other.terms, min(uint64(q.applied), other.applied.index))
}

// keepsCommitted reports whether another node's log has no other entry in the place of
// one that this node knows to be committed.
func (q *Quorum) keepsCommitted(other *logSummary) bool {
	return q.summary().terms.agrees(other.terms, min(uint64(q.applied), other.last.index))
}

// verify records that a leader's messages may go to raft, if its log allows that. Raft
// takes no entries from the leader of an earlier term, and only tells it to step down.
func (q *Quorum) verify(leader leaderSession, log *logSummary) {
	complete := log.last.index >= uint64(q.applied) && q.keepsCommitted(log)
	if complete || leader.term < q.hard.term && !q.contradicts(log) {
		q.trust(leader)
	}
}

func (q *Quorum) trust(leader leaderSession) {
	if !slices.Contains(q.verified, leader) {
		q.verified = append(q.verified[max(0, len(q.verified)+1-maxVerified):], leader)
	}
}

// isVerified reports whether the leader that sent m has every entry that this node
// knows to be committed.
func (q *Quorum) isVerified(m Message) bool {
	leader := leaderSession{m.body.GetFrom(), m.body.GetTerm(), m.nonce}
	switch at := slices.Index(q.verified, leaderSession{leader.id, leader.term, 0}); {
	case slices.Contains(q.verified, leader):
		return true
	case at >= 0: // the leader has enabled recovery since
		q.verified[at] = leader
	case !q.session.enabled() || q.applied <= bootstrapIndex && q.lastIndex() <= bootstrapIndex:
		q.trust(leader)
	case m.log != nil:
		q.verify(leader, m.log)
	}
	return slices.Contains(q.verified, leader)
}

// checkLeader compares this node's log with that in a leader's response.
func (q *Quorum) checkLeader(r *response, out *Out) {
	if !r.forked {
		q.verify(leaderSession{r.id, r.term, r.nonce}, r.log)
		return
	}
	// A voter that went back to when it was the only one does not stop the others.
	voters := q.members.ids(true)
	others := slices.DeleteFunc(slices.Clone(voters), func(id uint64) bool {
		return slices.ContainsFunc(r.voters, func(v uint64) bool { return nodeOf(v) == nodeOf(id) })
	})
	if len(others) > len(voters)/2 {
		q.warn(nodeOf(r.id), warnMinorityFork, out)
		return
	}
	assert.Reached("quorum: forked history detected")
	q.fork = &Fork{q.cfg.ID, nodeOf(r.id), q.applied, Index(r.log.applied.index)}
	check(q.raft.ForgetLeader())
}

// stamp adds this process's nonce to a raft message, and the summary of its log if the
// receiver is likely to need it.
func (q *Quorum) stamp(m Message) Message {
	if !q.session.enabled() {
		return m
	}
	m.nonce = q.session.nonce
	switch m.body.GetType() {
	case raftpb.MsgPreVote, raftpb.MsgVote:
		m.log = q.summary()
	case raftpb.MsgApp:
		if p, _ := q.progress(m.body.GetTo()); p.Match == 0 {
			m.log = q.summary()
		}
	}
	return m
}
