package quorum

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/storage/assert"
)

// run processes queued messages, queued saves and raft's Readys until there is no work left or
// a Save is outstanding.
func (q *Quorum) run(out *Out) {
	for q.writer.saving == nil {
		q.drainInbox(out)
		switch {
		case q.writer.processQueued(out):
		case q.self.raft.HasReady():
			q.handleReady(q.self.raft.Ready(), out)
		default:
			q.reportChanges(out)
			if q.advanceRecovery(out) {
				continue
			}
			q.reads.completeAsSoleVoter(out)
			if !q.reconfig.reconcile(out) {
				return
			}
		}
	}
	q.reportChanges(out)
}

// handleReady saves a Ready if anything in it must be durable first, and otherwise finishes
// it.
func (q *Quorum) handleReady(ready raft.Ready, out *Out) {
	if !raft.IsEmptyHardState(ready.HardState) {
		q.self.hard = hardStateOf(ready.HardState)
	}
	switch {
	case len(ready.Entries) > 0 || !raft.IsEmptySnap(ready.Snapshot):
		q.writer.saveReady(ready, out)
	case q.writer.voteUnsaved() && !(q.self.soleVoter() && q.self.hard.vote == q.self.id && len(ready.Messages) == 0):
		q.writer.saveReady(ready, out)
	default:
		// Either nothing needs saving, or only a sole voter's vote for itself, which no other
		// node can observe before the entry that follows it is saved.
		q.finishReady(&ready, out)
	}
}

// processQueued starts a queued Save or drops an obsolete one, and reports whether it did either.
func (w *writer) processQueued(out *Out) bool {
	switch {
	case w.queuedReset:
		w.saveReset(out)
	case w.queuedSnapshot != nil && w.queuedSnapshot.Index <= w.self.compacted:
		w.queuedSnapshot = nil // a peer's snapshot came first
	case w.queuedBootstrap != nil && w.self.bootstrapped():
		w.queuedBootstrap = nil // a leader's snapshot came first
	case w.queuedBootstrap != nil:
		w.saveBootstrap(out)
	case w.queuedSnapshot != nil && !w.voteUnsaved() && len(w.initial) == 0:
		w.saveCompaction(out)
	default:
		return false
	}
	return true
}

// voteUnsaved reports whether the term or the vote is not in any Save.
func (w *writer) voteUnsaved() bool {
	return w.self.hard.term != w.savedHard.term || w.self.hard.vote != w.savedHard.vote
}

// saveReady saves a Ready's snapshot, hard state and entries, in that order.
func (w *writer) saveReady(ready raft.Ready, out *Out) {
	s := &Save{Records: w.initial, Replace: w.initialReplaces}
	w.initial, w.initialReplaces = nil, false
	last := w.self.lastIndex()
	if !raft.IsEmptySnap(ready.Snapshot) {
		snapshot, err := snapshotRecordOf(ready.Snapshot)
		check(err)
		s.Replace = true
		s.Records = snapshot.records(w.self.id)
		last = snapshot.index
	}
	// A crash may leave any prefix of the records. So the commit index may cover only entries
	// that are already durable and that this Save does not overwrite. A later Save records the
	// rest.
	hard := w.self.hard
	hard.commit = min(hard.commit, last)
	if len(ready.Entries) > 0 {
		hard.commit = min(hard.commit, ready.Entries[0].GetIndex()-1)
	}
	if hard != w.savedHard || s.Replace {
		s.Records = append(s.Records, hard.encode())
		w.savedHard = hard
	}
	for _, e := range ready.Entries {
		s.Records = append(s.Records, encodeEntry(e))
	}
	w.startSave(&pendingSave{save: s, ready: &ready}, out)
}

// startSave issues a Save. All other work waits until it is durable.
func (w *writer) startSave(s *pendingSave, out *Out) {
	w.saving = s
	out.Save = s.save
}

// saveIdentity makes a new node's raft id durable, which must precede its first message.
func (w *writer) saveIdentity(out *Out) {
	w.startSave(&pendingSave{save: &Save{Records: w.initial}}, out)
	w.initial = nil
}

// saveCompaction replaces the saved records with the queued snapshot and the entries after it.
func (w *writer) saveCompaction(out *Out) {
	c := w.queuedSnapshot
	w.queuedSnapshot = nil
	term, err := w.self.store.Term(uint64(c.Index))
	check(err)
	w.savedHard = w.self.hard
	w.savedHard.commit = uint64(c.Index) // the hard state precedes the later entries, so it cannot cover them
	snapshot := snapshotRecord{uint64(c.Index), term, w.self.membersAt(c.Index), c.Data}
	s := &Save{Replace: true, Records: append(snapshot.records(w.self.id), w.savedHard.encode())}
	if last := w.self.lastIndex(); last > uint64(c.Index) {
		entries, err := w.self.store.Entries(uint64(c.Index)+1, last+1, ^uint64(0))
		check(err)
		for _, e := range entries {
			s.Records = append(s.Records, encodeEntry(e))
		}
	}
	w.startSave(&pendingSave{save: s, snapshot: c}, out)
}

// These limits bound the entries before a snapshot that stay in memory. A follower that lags
// slightly gets those entries, which is cheaper than the whole snapshot.
const (
	keptEntries = 1000
	keptBytes   = 4 << 20
)

// compact trims the in-memory log after a snapshot has become durable.
func (n *localNode) compact(c *Snapshot) {
	ms := n.membersAt(c.Index)
	_, err := n.store.CreateSnapshot(uint64(c.Index), ms.confState(), append(ms.appendTo(nil), c.Data...))
	check(err)
	n.compacted = c.Index
	for len(n.history) > 1 && n.history[1].from <= c.Index {
		n.history = n.history[1:]
	}
	first, err := n.store.FirstIndex()
	check(err)
	entries, err := n.store.Entries(first, uint64(c.Index)+1, ^uint64(0))
	check(err)
	keep, size := 0, 0
	for keep < len(entries) && keep < keptEntries && size < keptBytes {
		keep++
		size += len(entries[len(entries)-keep].GetData())
	}
	if keep < len(entries) {
		check(n.store.Compact(uint64(c.Index) - uint64(keep)))
	}
}

// membersAt returns the membership at an index between the durable snapshot and the applied
// index.
func (n *localNode) membersAt(index Index) membership {
	ms := n.history[0].members
	for _, h := range n.history[1:] {
		if h.from <= index {
			ms = h.members
		}
	}
	return ms
}

// lastIndex returns the index of the last durable entry.
func (n *localNode) lastIndex() uint64 {
	last, err := n.store.LastIndex()
	check(err)
	return last
}

// storeReady adds a saved Ready's snapshot and entries to the in-memory log.
func (n *localNode) storeReady(ready *raft.Ready) {
	if !raft.IsEmptySnap(ready.Snapshot) {
		check(n.store.ApplySnapshot(ready.Snapshot))
		n.compacted = Index(ready.Snapshot.GetMetadata().GetIndex())
	}
	check(n.store.Append(ready.Entries))
}

// finishReady applies a Ready's committed entries and sends its messages. Its state must be
// durable.
func (q *Quorum) finishReady(ready *raft.Ready, out *Out) {
	if s := ready.Snapshot; !raft.IsEmptySnap(s) {
		q.applySnapshot(s, out)
	}
	for _, e := range ready.CommittedEntries {
		q.applyEntry(e, out)
	}
	q.reads.complete(ready.ReadStates, out)
	for _, m := range ready.Messages {
		q.sender.send(m, out)
	}
	q.self.raft.Advance(*ready)
}

// applySnapshot passes a leader's snapshot to the caller. The outcome of proposals up to the
// snapshot's term is unknown.
func (q *Quorum) applySnapshot(s *raftpb.Snapshot, out *Out) {
	r, err := snapshotRecordOf(s)
	check(err)
	q.self.applied, q.self.appliedTerm = Index(r.index), Term(r.term)
	q.self.members = r.members
	q.self.history = []membershipAt{{q.self.applied, q.self.members}}
	if q.self.applied > bootstrapIndex {
		assert.That(len(out.Committed) == 0, "quorum: a snapshot after entries in one step")
		out.Restore = &Snapshot{q.self.applied, r.data}
	}
	out.Unknown = q.proposals.dropBefore(q.self.appliedTerm+1, out.Unknown)
}

// applyEntry passes a committed entry to the caller, with the ticket of its proposal.
func (q *Quorum) applyEntry(e *raftpb.Entry, out *Out) {
	assert.That(Index(e.GetIndex()) == q.self.applied+1, "quorum: gap in committed entries")
	first := q.self.appliedTerm != Term(e.GetTerm())
	q.self.applied, q.self.appliedTerm = Index(e.GetIndex()), Term(e.GetTerm())
	entry := Entry{Index: q.self.applied, Term: q.self.appliedTerm}
	out.Lost = q.proposals.dropBefore(q.self.appliedTerm, out.Lost)
	q.self.recordTerm(e)
	isChange := e.GetType() == raftpb.EntryConfChangeV2
	if isChange {
		q.reconfig.apply(e)
	} else {
		assert.That(e.GetType() == raftpb.EntryNormal, "quorum: unexpected entry type")
		entry.Data = e.GetData()
	}
	// The empty entry that starts a leader's term has no proposal.
	if isChange || len(entry.Data) > 0 || !first {
		entry.Ticket = q.proposals.complete(q.self.appliedTerm, isChange)
	}
	out.Committed = append(out.Committed, entry)
}

// sender turns raft's outgoing messages into Messages.
type sender struct {
	self      *localNode
	transfers *transfers
	election  *election

	heartbeatSent map[uint64]bool // the learners that were sent a heartbeat since the last tick
}

func (s *sender) tick() { clear(s.heartbeatSent) }

// send adds one of raft's messages to out.
func (s *sender) send(m *raftpb.Message, out *Out) {
	if nodeOf(m.GetTo()) == s.self.cfg.ID {
		return // addressed to an earlier incarnation of this node
	}
	switch m.GetType() {
	case raftpb.MsgVoteResp:
		if !m.GetReject() {
			s.election.voteGranted()
		}
	case raftpb.MsgHeartbeat:
		if !s.needsHeartbeat(m.GetTo()) {
			return
		}
	case raftpb.MsgSnap:
		m.Snapshot = snapshotFor(m.GetSnapshot(), m.GetTo())
		s.transfers.sendSnapshot(s.self.stamp(m), out)
		return
	}
	out.Messages = append(out.Messages, s.self.stamp(m))
}

// needsHeartbeat limits a learner to one heartbeat per tick. Raft sends one to every member
// for each read, although only voters confirm it. Since every broker reads several times
// a second, those messages would grow with the square of the cluster's size.
func (s *sender) needsHeartbeat(id uint64) bool {
	if s.self.members.voter(id) {
		return true
	}
	if s.heartbeatSent == nil {
		s.heartbeatSent = map[uint64]bool{}
	}
	due := !s.heartbeatSent[id]
	s.heartbeatSent[id] = true
	return due
}

// snapshotFor adds the receiver to a snapshot's membership if it joined after the snapshot's
// index. Raft ignores a snapshot that does not list the node restoring it.
func snapshotFor(s *raftpb.Snapshot, id uint64) *raftpb.Snapshot {
	r, err := snapshotRecordOf(s)
	check(err)
	if _, at := r.members.find(id); at >= 0 {
		return s
	}
	r.members = r.members.withLearner(id)
	return r.proto()
}

// reportChanges sets Out.Leader and Out.Members if they have changed. This node is reported as
// the leader only once it has applied an entry of its term.
func (q *Quorum) reportChanges(out *Out) {
	st := q.self.raft.BasicStatus()
	leader := Leader{Node: NoNode, Term: Term(st.GetTerm())}
	if st.Lead != raft.None && (st.RaftState != raft.StateLeader || q.self.appliedTerm == leader.Term) {
		leader.Node = nodeOf(st.Lead)
	}
	if leader != q.self.leader {
		q.reads.fail(out)
		q.self.leader = leader
		q.self.warned = q.self.warned[:0]
		q.reconfig.leaderChanged()
		switch leader.Node {
		case q.self.cfg.ID:
			q.liveness.listeningSince = q.self.now
			q.liveness.recordProgress()
		case NoNode: // a follower hears only from the leader, so the others' silence meant nothing
			q.liveness.listeningSince = q.self.now
		}
		out.Leader = &leader
	}
	if !sameMembers(q.self.members, q.reportedMembers) {
		q.reportedMembers = q.self.members
		q.reconfig.membersChanged()
		out.Members = q.Members()
	}
}
