package quorum

import (
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/storage/assert"
)

// run processes queued messages, queued saves and raft's Readys until there is no work left or
// a Save is outstanding.
func (q *Quorum) run(out *Out) {
	for q.saving == nil {
		q.drainInbox(out)
		switch {
		case q.queuedReset:
			q.saveReset(out)
		case q.queuedSnapshot != nil && q.queuedSnapshot.Index <= q.compacted:
			q.queuedSnapshot = nil // a peer's snapshot came first
		case q.queuedBootstrap != nil && q.bootstrapped():
			q.queuedBootstrap = nil // a leader's snapshot came first
		case q.queuedBootstrap != nil:
			q.saveBootstrap(out)
		case q.queuedSnapshot != nil && !q.voteUnsaved() && len(q.initial) == 0:
			q.saveCompaction(out)
		case q.raft.HasReady():
			q.handleReady(q.raft.Ready(), out)
		default:
			q.reportChanges(out)
			if !q.advanceRecovery(out) && !q.reconcile(out) {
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
		q.hard = hardStateOf(ready.HardState)
	}
	switch {
	case len(ready.Entries) > 0 || !raft.IsEmptySnap(ready.Snapshot):
		q.saveReady(ready, out)
	case q.voteUnsaved() && !(q.soleVoter() && q.hard.vote == q.id && len(ready.Messages) == 0):
		q.saveReady(ready, out)
	default:
		// Either nothing needs saving, or only a sole voter's vote for itself, which no other
		// node can observe before the entry that follows it is saved.
		q.finishReady(&ready, out)
	}
}

// voteUnsaved reports whether the term or the vote is not in any Save.
func (q *Quorum) voteUnsaved() bool {
	return q.hard.term != q.savedHard.term || q.hard.vote != q.savedHard.vote
}

// saveReady saves a Ready's snapshot, hard state and entries, in that order.
func (q *Quorum) saveReady(ready raft.Ready, out *Out) {
	s := &Save{Records: q.initial, Replace: q.initialReplaces}
	q.initial, q.initialReplaces = nil, false
	last := q.lastIndex()
	if !raft.IsEmptySnap(ready.Snapshot) {
		snapshot, err := snapshotRecordOf(ready.Snapshot)
		check(err)
		s.Replace = true
		s.Records = snapshot.records(q.id)
		last = snapshot.index
	}
	// A crash may leave any prefix of the records. So the commit index may cover only entries
	// that are already durable and that this Save does not overwrite. A later Save records the
	// rest.
	hard := q.hard
	hard.commit = min(hard.commit, last)
	if len(ready.Entries) > 0 {
		hard.commit = min(hard.commit, ready.Entries[0].GetIndex()-1)
	}
	if hard != q.savedHard || s.Replace {
		s.Records = append(s.Records, hard.encode())
		q.savedHard = hard
	}
	for _, e := range ready.Entries {
		s.Records = append(s.Records, encodeEntry(e))
	}
	q.startSave(&pendingSave{save: s, ready: &ready}, out)
}

// startSave issues a Save. All other work waits until it is durable.
func (q *Quorum) startSave(s *pendingSave, out *Out) {
	q.saving = s
	out.Save = s.save
}

// saveIdentity makes a new node's raft id durable, which must precede its first message.
func (q *Quorum) saveIdentity(out *Out) {
	q.startSave(&pendingSave{save: &Save{Records: q.initial}}, out)
	q.initial = nil
}

// saveCompaction replaces the saved records with the queued snapshot and the entries after it.
func (q *Quorum) saveCompaction(out *Out) {
	c := q.queuedSnapshot
	q.queuedSnapshot = nil
	term, err := q.store.Term(uint64(c.Index))
	check(err)
	q.savedHard = q.hard
	q.savedHard.commit = uint64(c.Index) // the hard state precedes the later entries, so it cannot cover them
	snapshot := snapshotRecord{uint64(c.Index), term, q.membersAt(c.Index), c.Data}
	s := &Save{Replace: true, Records: append(snapshot.records(q.id), q.savedHard.encode())}
	if last := q.lastIndex(); last > uint64(c.Index) {
		entries, err := q.store.Entries(uint64(c.Index)+1, last+1, ^uint64(0))
		check(err)
		for _, e := range entries {
			s.Records = append(s.Records, encodeEntry(e))
		}
	}
	q.startSave(&pendingSave{save: s, snapshot: c}, out)
}

// These limits bound the entries before a snapshot that stay in memory. A follower that lags
// slightly gets those entries, which is cheaper than the whole snapshot.
const (
	keptEntries = 1000
	keptBytes   = 4 << 20
)

// compact trims the in-memory log after a snapshot has become durable.
func (q *Quorum) compact(c *Snapshot) {
	ms := q.membersAt(c.Index)
	_, err := q.store.CreateSnapshot(uint64(c.Index), ms.confState(), append(ms.appendTo(nil), c.Data...))
	check(err)
	q.compacted = c.Index
	for len(q.history) > 1 && q.history[1].from <= c.Index {
		q.history = q.history[1:]
	}
	first, err := q.store.FirstIndex()
	check(err)
	entries, err := q.store.Entries(first, uint64(c.Index)+1, ^uint64(0))
	check(err)
	keep, size := 0, 0
	for keep < len(entries) && keep < keptEntries && size < keptBytes {
		keep++
		size += len(entries[len(entries)-keep].GetData())
	}
	if keep < len(entries) {
		check(q.store.Compact(uint64(c.Index) - uint64(keep)))
	}
}

// membersAt returns the membership at an index between the durable snapshot and the applied
// index.
func (q *Quorum) membersAt(index Index) membership {
	ms := q.history[0].members
	for _, h := range q.history[1:] {
		if h.from <= index {
			ms = h.members
		}
	}
	return ms
}

// lastIndex returns the index of the last durable entry.
func (q *Quorum) lastIndex() uint64 {
	last, err := q.store.LastIndex()
	check(err)
	return last
}

// storeReady adds a saved Ready's snapshot and entries to the in-memory log.
func (q *Quorum) storeReady(ready *raft.Ready) {
	if !raft.IsEmptySnap(ready.Snapshot) {
		check(q.store.ApplySnapshot(ready.Snapshot))
		q.compacted = Index(ready.Snapshot.GetMetadata().GetIndex())
	}
	check(q.store.Append(ready.Entries))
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
	q.completeReads(ready.ReadStates, out)
	for _, m := range ready.Messages {
		q.send(m, out)
	}
	q.raft.Advance(*ready)
}

// applySnapshot passes a leader's snapshot to the caller. The outcome of proposals up to the
// snapshot's term is unknown.
func (q *Quorum) applySnapshot(s *raftpb.Snapshot, out *Out) {
	r, err := snapshotRecordOf(s)
	check(err)
	q.applied, q.appliedTerm = Index(r.index), Term(r.term)
	q.members = r.members
	q.history = []membershipAt{{q.applied, q.members}}
	if q.applied > bootstrapIndex {
		assert.That(len(out.Committed) == 0, "quorum: a snapshot after entries in one step")
		out.Restore = &Snapshot{q.applied, r.data}
	}
	n := 0
	for n < len(q.pending) && q.pending[n].term <= q.appliedTerm {
		if t := q.pending[n].ticket; t != 0 {
			out.Unknown = append(out.Unknown, t)
		}
		n++
	}
	q.pending = q.pending[n:]
}

// applyEntry passes a committed entry to the caller, and matches it with its proposal. The
// proposals of a term commit in order, and none commits after an entry of a later term.
func (q *Quorum) applyEntry(e *raftpb.Entry, out *Out) {
	assert.That(Index(e.GetIndex()) == q.applied+1, "quorum: gap in committed entries")
	first := q.appliedTerm != Term(e.GetTerm())
	q.applied, q.appliedTerm = Index(e.GetIndex()), Term(e.GetTerm())
	entry := Entry{Index: q.applied, Term: q.appliedTerm}
	for len(q.pending) > 0 && q.pending[0].term < q.appliedTerm {
		if t := q.pending[0].ticket; t != 0 {
			out.Lost = append(out.Lost, t)
		}
		q.pending = q.pending[1:]
	}
	proposedHere := len(q.pending) > 0 && q.pending[0].term == q.appliedTerm
	q.recordTerm(e)
	isChange := e.GetType() == raftpb.EntryConfChangeV2
	if isChange {
		q.applyChange(e)
	} else {
		assert.That(e.GetType() == raftpb.EntryNormal, "quorum: unexpected entry type")
		entry.Data = e.GetData()
	}
	// The empty entry that starts a leader's term has no proposal.
	if proposedHere && (isChange || len(entry.Data) > 0 || !first) {
		assert.That(q.pending[0].isChange == isChange, "quorum: raft rejected a membership change")
		entry.Ticket = q.pending[0].ticket
		q.pending = q.pending[1:]
	}
	out.Committed = append(out.Committed, entry)
}

// send adds one of raft's messages to out.
func (q *Quorum) send(m *raftpb.Message, out *Out) {
	to := nodeOf(m.GetTo())
	if to == q.cfg.ID {
		return // addressed to an earlier incarnation of this node
	}
	switch m.GetType() {
	case raftpb.MsgVoteResp:
		if !m.GetReject() {
			q.voteGranted()
		}
	case raftpb.MsgHeartbeat:
		if !q.needsHeartbeat(m.GetTo()) {
			return
		}
	case raftpb.MsgSnap:
		m.Snapshot = snapshotFor(m.GetSnapshot(), m.GetTo())
		q.sendSnapshot(q.stamp(Message{From: q.cfg.ID, To: to, quorum: q.members.quorum, body: m}), out)
		return
	}
	out.Messages = append(out.Messages, q.stamp(Message{From: q.cfg.ID, To: to, quorum: q.members.quorum, body: m}))
}

// needsHeartbeat limits a learner to one heartbeat per tick. Raft sends one to every member
// for each read, although only voters confirm it. Since every broker reads several times
// a second, those messages would grow with the square of the cluster's size.
func (q *Quorum) needsHeartbeat(id uint64) bool {
	if q.members.voter(id) {
		return true
	}
	if q.heartbeatSent == nil {
		q.heartbeatSent = map[uint64]bool{}
	}
	due := !q.heartbeatSent[id]
	q.heartbeatSent[id] = true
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
	st := q.raft.BasicStatus()
	leader := Leader{Node: NoNode, Term: Term(st.GetTerm())}
	if st.Lead != raft.None && (st.RaftState != raft.StateLeader || q.appliedTerm == leader.Term) {
		leader.Node = nodeOf(st.Lead)
	}
	if leader != q.leader {
		q.failReads(out)
		q.leader = leader
		q.warned = q.warned[:0]
		q.changing, q.joinRequests, q.duplicates = false, nil, nil
		switch leader.Node {
		case q.cfg.ID:
			q.listeningSince = q.now
			q.recordProgress()
		case NoNode: // a follower hears only from the leader, so the others' silence meant nothing
			q.listeningSince = q.now
		}
		out.Leader = &leader
	}
	if !sameMembers(q.members, q.reportedMembers) {
		q.reportedMembers, q.superseded = q.members, q.members.hasSuperseded()
		out.Members = q.Members()
	}
}
