package quorum

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/internal/assert"
)

// This file is the loop that drives etcd's raft library, which hands over its pending work as a raft.Ready. The quorum
// does no I/O. If a Ready has state that must be durable, the quorum asks its caller for a journal write (a Save), and
// pauses until that is done. Only then does finishReady apply the committed entries and send the messages.

// run processes queued messages, queued saves and raft's Readys until there is no work left or
// a Save is outstanding.
func (q *Quorum) run(out *Output) {
	for q.writer.inFlight == nil {
		q.drainInbox(out)
		if q.writer.processQueued(out) {
			continue
		}
		if q.self.raft.HasReady() {
			q.handleReady(q.self.raft.Ready(), out)
			continue
		}
		// Raft is idle. Recovery or the leader's next membership change may give it more work.
		q.reportChanges(out)
		if q.advanceRecovery(out) {
			continue
		}
		q.reads.completeAsSoleVoter(out)
		proposed := q.reconfig.reconcile(out)
		if !proposed {
			return
		}
	}
	q.reportChanges(out)
}

// handleReady saves a Ready if anything in it must be durable first, and otherwise finishes
// it.
func (q *Quorum) handleReady(ready raft.Ready, out *Output) {
	if !raft.IsEmptyHardState(ready.HardState) {
		q.self.hardState = hardStateOf(ready.HardState)
	}
	// No other node can observe a sole voter's vote for itself before the entry that follows it is saved.
	voteIsPrivate := q.self.isSoleVoter() && q.self.hardState.vote == q.self.id && len(ready.Messages) == 0
	switch {
	case len(ready.Entries) > 0 || !raft.IsEmptySnap(ready.Snapshot):
		q.writer.saveReady(ready, out)
	// A new term or vote must be durable before a message reveals it.
	case q.writer.voteUnsaved() && !voteIsPrivate:
		q.writer.saveReady(ready, out)
	default:
		q.finishReady(&ready, out)
	}
}

// finishReady applies a Ready's committed entries and sends its messages. Its state must be
// durable.
func (q *Quorum) finishReady(ready *raft.Ready, out *Output) {
	if s := ready.Snapshot; !raft.IsEmptySnap(s) {
		q.applySnapshot(s, out)
	}
	for _, e := range ready.CommittedEntries {
		q.applyEntry(e, out)
	}
	q.reads.complete(ready.ReadStates, out)
	q.sender.readConfirmed = q.sender.readConfirmed || len(ready.ReadStates) > 0
	for _, m := range ready.Messages {
		q.sender.send(m, out)
	}
	q.self.raft.Advance(*ready)
}

// applySnapshot passes a leader's snapshot to the caller. The outcome of proposals up to the
// snapshot's term is unknown.
func (q *Quorum) applySnapshot(s *raftpb.Snapshot, out *Output) {
	record, err := snapshotRecordOf(s)
	assertNoError(err)
	q.self.applied, q.self.appliedTerm = Index(record.index), Term(record.term)
	q.self.members = record.members
	q.self.membershipHistory = []membershipAt{{q.self.applied, q.self.members}}
	if q.self.applied > bootstrapIndex { // the bootstrap snapshot has no data to restore
		assert.That(len(out.Committed) == 0, "quorum: a snapshot after entries in one step")
		out.Restore = &Snapshot{q.self.applied, record.data}
	}
	out.Unknown = q.proposals.dropBefore(q.self.appliedTerm+1, out.Unknown)
}

// applyEntry passes a committed entry to the caller. If this node proposed the entry, it carries the ticket by which
// the caller identifies the proposal.
func (q *Quorum) applyEntry(e *raftpb.Entry, out *Output) {
	assert.That(Index(e.GetIndex()) == q.self.applied+1, "quorum: gap in committed entries")
	firstOfTerm := q.self.appliedTerm != Term(e.GetTerm())
	q.self.applied, q.self.appliedTerm = Index(e.GetIndex()), Term(e.GetTerm())
	entry := Entry{Index: q.self.applied, Term: q.self.appliedTerm}
	// A pending proposal of an earlier term can no longer commit.
	out.Lost = q.proposals.dropBefore(q.self.appliedTerm, out.Lost)
	q.self.recordTerm(e) // in the term history, by which forks are detected
	isChange := e.GetType() == raftpb.EntryConfChangeV2
	if isChange {
		q.reconfig.apply(e)
	} else {
		assert.That(e.GetType() == raftpb.EntryNormal, "quorum: unexpected entry type")
		entry.Data = e.GetData()
	}
	// The empty entry that starts a leader's term has no proposal.
	if isChange || len(entry.Data) > 0 || !firstOfTerm {
		entry.Ticket = q.proposals.complete(q.self.appliedTerm, isChange)
	}
	out.Committed = append(out.Committed, entry)
}

// reportChanges sets Output.Leader and Output.Members if they have changed. This node is reported as
// the leader only once it has applied an entry of its term.
func (q *Quorum) reportChanges(out *Output) {
	st := q.self.raft.BasicStatus()
	leader := Leader{Node: NoNode, Term: Term(st.GetTerm())}
	if st.Lead != raft.None && (st.RaftState != raft.StateLeader || q.self.appliedTerm == leader.Term) {
		leader.Node = nodeOf(st.Lead)
	}
	if leader != q.self.leader {
		q.reads.failAll(out) // no read survives a change of leader or term
		q.self.leader = leader
		q.self.warned = q.self.warned[:0] // each warning is given once per leader
		q.reconfig.leaderChanged()
		// A member's silence counts only from listeningSince.
		switch leader.Node {
		case q.self.cfg.ID:
			q.liveness.listeningSince = q.self.now
			q.liveness.recordProgress()
		case NoNode: // a follower hears only from the leader, so the others' silence meant nothing
			q.liveness.listeningSince = q.self.now
		}
		out.Leader = new(leader)
	}
	if !sameMembers(q.self.members, q.reportedMembers) {
		q.reportedMembers = q.self.members
		q.reconfig.membersChanged()
		out.Members = q.Members()
	}
}

// advanceRecovery takes the next step of a restarted member's recovery (recovery.go), and reports whether
// raft may have new work. Raft has none when it is called, so it is safe to restart it.
func (q *Quorum) advanceRecovery(out *Output) bool {
	// Recovery stops for good after a fork: another node's log contradicts entries that are committed here.
	if q.forks.fork != nil || !q.started {
		return false
	}
	if q.recovery.isQuerying() {
		summary, done := q.recovery.checkResponses(out)
		if done {
			q.recovery.rejoin(summary)
			q.election.rejoined(summary.hasLeader)
		}
		return done
	}
	q.recovery.checkCaughtUp(out)
	// Try again a leader's message that was held back until recovery or the fork check had a response.
	held := q.recovery.releaseHeld()
	if held != nil {
		q.handleMessage(*held, out)
	}
	return held != nil
}
