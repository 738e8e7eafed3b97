package quorum

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/internal/assert"
)

// If a majority of the voters is restored from old copies of their files, it can commit new entries at
// indexes where other entries were already committed. That is a fork. Raft would not notice, because the new
// entries may have the same terms as the old ones.
//
// So a node compares logs before it follows a leader or votes for a candidate. It uses a logSummary
// (terms.go), which has a log's applied and last positions, and its term history: where each term began, and
// which process led it. Vote requests and a leader's first appends carry the summary, so an election takes no
// extra round trip. If the summary is missing, the node asks for it with a query (query.go).
//
// A leader that has passed the comparison is verified, and is not compared again in that term.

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
func (f *Fork) NextStep() string { return advice.Advice(f.Steps()).String() }

// Steps is the structure of NextStep.
func (f *Fork) Steps() []advice.Step {
	return advice.New("to keep node %d's history, stop all nodes, move the others' data directories away and save their newer records with `pawl dump --records`, "+
		"run `pawl recover quorum` on its data directory and start the others with empty ones", f.Node).
		Or("to keep the controller's, stop node %d, save its records with `pawl dump --records` and start it with an empty data directory", f.Node)
}

// Fork returns the fork that this node has found, or nil.
func (q *Quorum) Fork() *Fork { return q.forks.fork }

// forkDetector decides which leaders this node may follow.
type forkDetector struct {
	self     *localNode
	election *election

	verified []leaderSession // the latest leaders that passed the check, oldest first
	fork     *Fork           // never cleared once it is set
}

// leaderSession identifies a leader's process in one term. id is its raft id, which stands for one data directory of
// the node nodeOf(id). nonce is a random number that each process draws.
type leaderSession struct{ id, term, nonce uint64 }

// maxVerified leaves room for deposed leaders that still send heartbeats.
const maxVerified = 4

// contradicts reports whether the two logs differ in entries that both nodes have applied, which proves a
// fork. Applied entries never change, so an old summary is as good as a new one.
func (f *forkDetector) contradicts(other *logSummary) bool {
	bothApplied := min(uint64(f.self.applied), other.applied.index)
	return !f.self.summary().terms.agrees(other.terms, bothApplied)
}

// agreesWithApplied reports whether the other log agrees with this node's applied entries, as far as it reaches.
// Unlike contradicts, it also compares the other node's uncommitted entries.
func (f *forkDetector) agreesWithApplied(other *logSummary) bool {
	return f.self.summary().terms.agrees(other.terms, min(uint64(f.self.applied), other.last.index))
}

// verify accepts a leader whose log has every entry that this node has applied. It also accepts a leader of
// an earlier term that does not contradict this log: raft takes no entries from it, and only tells it to
// step down.
func (f *forkDetector) verify(leader leaderSession, log *logSummary) {
	hasAllApplied := log.last.index >= uint64(f.self.applied) && f.agreesWithApplied(log)
	deposed := leader.term < f.self.hardState.term
	if hasAllApplied || (deposed && !f.contradicts(log)) {
		f.markVerified(leader)
	}
}

// markVerified adds a leader to verified, and drops the oldest one beyond maxVerified.
func (f *forkDetector) markVerified(leader leaderSession) {
	if slices.Contains(f.verified, leader) {
		return
	}
	if len(f.verified) == maxVerified {
		f.verified = f.verified[1:]
	}
	f.verified = append(f.verified, leader)
}

// verifySender reports whether this node may follow the leader that sent m, because that leader has every entry
// that this node knows to be committed. It checks a new leader if it can, and remembers one that passes.
func (f *forkDetector) verifySender(m Message) bool {
	leader := leaderSession{m.raftMessage.GetFrom(), m.raftMessage.GetTerm(), m.nonce}
	if slices.Contains(f.verified, leader) {
		return true
	}
	switch {
	case f.self.applied <= bootstrapIndex && f.self.lastIndex() <= bootstrapIndex: // no entry that could contradict
		f.markVerified(leader)
	case m.logSummary != nil: // the message carries a summary of the leader's log
		f.verify(leader, m.logSummary)
	}
	return slices.Contains(f.verified, leader)
}

// checkLeader handles a leader's response to a query. If resp.forked is not set, it tries to verify the leader.
// Otherwise the leader's log contradicts this one, and it records a fork unless that leader can be ignored.
func (f *forkDetector) checkLeader(resp *queryResponse, out *Output) {
	if !resp.forked {
		f.verify(leaderSession{resp.id, resp.term, resp.nonce}, resp.log)
		return
	}
	// Ignore a forked leader whose membership lacks most of this node's voters. It was restored from before
	// they were added, and must not stop them.
	voters := f.self.members.voterIDs()
	unknownToLeader := slices.DeleteFunc(slices.Clone(voters), func(id uint64) bool {
		return slices.ContainsFunc(resp.voters, func(v uint64) bool { return nodeOf(v) == nodeOf(id) })
	})
	if len(unknownToLeader) > len(voters)/2 {
		f.self.warn(nodeOf(resp.id), warnMinorityFork, out)
		return
	}
	// Also ignore it if it has the same voters and this node has another working leader. Two leaders cannot
	// both keep a majority of the same voters. The one that lacks it steps down within an election timeout,
	// and its followers then find the fork.
	sameVoters := len(unknownToLeader) == 0 && len(resp.voters) == len(voters)
	if sameVoters && f.election.hasLeaderOtherThan(resp.id) {
		return
	}
	assert.Reached("quorum: forked history detected")
	f.fork = &Fork{Node: f.self.cfg.ID, Leader: nodeOf(resp.id), Committed: f.self.applied, LeaderCommitted: Index(resp.log.applied.index)}
	assertNoError(f.self.raft.ForgetLeader())
}

// wrapRaftMessage wraps an outgoing raft message. It adds this process's nonce, and the summary of its
// log if the receiver is likely to need it.
func (n *localNode) wrapRaftMessage(body *raftpb.Message) Message {
	m := Message{From: n.cfg.ID, To: nodeOf(body.GetTo()), quorum: n.members.quorum, raftMessage: body, nonce: n.nonce}
	switch m.raftMessage.GetType() {
	case raftpb.MsgPreVote, raftpb.MsgVote:
		m.logSummary = n.summary()
	case raftpb.MsgApp:
		// A follower that has acknowledged nothing in this term may still have to verify this leader.
		if p, _ := n.progress(m.raftMessage.GetTo()); p.Match == 0 {
			m.logSummary = n.summary()
		}
	}
	return m
}
