package quorum

import (
	"math"

	"go.etcd.io/raft/v3"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/assert"
)

// writer decides what the quorum writes to its journal. Each write is a Save: a list of records that are appended to
// the saved ones, or replace them all. The caller of the Quorum gets it in Output.Save, and reports the result with Saved
// or SaveFailed. At most one Save is outstanding.
//
// The records hold the node's identity (its raft id), a snapshot, raft's hard state (term, vote and commit index) and
// log entries. The bootstrap, which forms a new quorum, saves a first snapshot that has only the initial membership.
type writer struct {
	self *localNode

	inFlight *pendingSave  // nil unless a Save is outstanding
	retryAt  clock.Instant // when to issue it again after SaveFailed, or clock.Never

	// savedHardState is the latest hard state in a Save. Its term and vote equal raft's before any
	// message that depends on them is sent. Its commit index may lag.
	savedHardState hardState
	// initialRecords has a new node's identity and a sole voter's bootstrap snapshot until the first
	// Save, which starts with them. If initialReplaces, that Save replaces all saved records.
	initialRecords  [][]byte
	initialReplaces bool

	// These wait for processQueued. Each replaces all saved records.
	queuedReset     bool        // abandon a failed bootstrap
	queuedBootstrap *membership // the initial membership
	queuedSnapshot  *Snapshot   // from Quorum.Compact
}

// pendingSave is an outstanding Save and the action that follows once it is durable. At most
// one field besides save is set. If none is, the Save holds only the node's identity.
type pendingSave struct {
	save      *Save
	ready     *raft.Ready // to finish
	snapshot  *Snapshot   // to compact the log to
	bootstrap *membership // to start raft with
	reset     bool        // the node restarts without a quorum
}

// startSave issues a Save. All other work waits until it is durable.
func (w *writer) startSave(s *pendingSave, out *Output) {
	w.inFlight = s
	out.Save = s.save
}

// processQueued starts a queued Save or drops an obsolete one, and reports whether it did either.
func (w *writer) processQueued(out *Output) bool {
	switch {
	case w.queuedReset:
		w.saveReset(out)
	case w.queuedSnapshot != nil && w.queuedSnapshot.Index <= w.self.compacted:
		w.queuedSnapshot = nil // a peer's snapshot came first
	case w.queuedBootstrap != nil && w.self.bootstrapped():
		w.queuedBootstrap = nil // a leader's snapshot came first
	case w.queuedBootstrap != nil:
		w.saveBootstrap(out)
	// A compaction waits until saveReady has saved the vote and the initial records.
	case w.queuedSnapshot != nil && !w.voteUnsaved() && len(w.initialRecords) == 0:
		w.saveCompaction(out)
	default:
		return false
	}
	return true
}

// voteUnsaved reports whether the term or the vote is not in any Save.
func (w *writer) voteUnsaved() bool {
	return w.self.hardState.term != w.savedHardState.term || w.self.hardState.vote != w.savedHardState.vote
}

// saveReady saves a Ready's snapshot, hard state and entries, in that order.
func (w *writer) saveReady(ready raft.Ready, out *Output) {
	s := &Save{Records: w.initialRecords, Replace: w.initialReplaces}
	w.initialRecords, w.initialReplaces = nil, false
	last := w.self.lastIndex() // the last index that is durable before this Save's entries
	if !raft.IsEmptySnap(ready.Snapshot) {
		snapshot, err := snapshotRecordOf(ready.Snapshot)
		assertNoError(err)
		s.Replace = true
		s.Records = snapshot.records(w.self.id)
		last = snapshot.index
	}
	// A crash may leave any prefix of the records. So the commit index may cover only entries
	// that are already durable and that this Save does not overwrite. A later Save records the
	// rest.
	hard := w.self.hardState
	hard.commit = min(hard.commit, last)
	if len(ready.Entries) > 0 {
		hard.commit = min(hard.commit, ready.Entries[0].GetIndex()-1)
	}
	if hard != w.savedHardState || s.Replace {
		s.Records = append(s.Records, hard.encode())
		w.savedHardState = hard
	}
	for _, e := range ready.Entries {
		s.Records = append(s.Records, encodeEntry(e))
	}
	w.startSave(&pendingSave{save: s, ready: &ready}, out)
}

// saveIdentity makes a new node's raft id durable, which must precede its first message.
func (w *writer) saveIdentity(out *Output) {
	w.startSave(&pendingSave{save: &Save{Records: w.initialRecords}}, out)
	w.initialRecords = nil
}

// saveCompaction replaces the saved records with the queued snapshot and the entries after it.
func (w *writer) saveCompaction(out *Output) {
	queued := w.queuedSnapshot
	w.queuedSnapshot = nil
	term, err := w.self.store.Term(uint64(queued.Index))
	assertNoError(err)
	w.savedHardState = w.self.hardState
	w.savedHardState.commit = uint64(queued.Index) // the hard state precedes the later entries, so it cannot cover them
	snapshot := snapshotRecord{uint64(queued.Index), term, w.self.membersAt(queued.Index), queued.Data}
	s := &Save{Replace: true, Records: append(snapshot.records(w.self.id), w.savedHardState.encode())}
	if last := w.self.lastIndex(); last > uint64(queued.Index) {
		entries, err := w.self.store.Entries(uint64(queued.Index)+1, last+1, math.MaxUint64)
		assertNoError(err)
		for _, e := range entries {
			s.Records = append(s.Records, encodeEntry(e))
		}
	}
	w.startSave(&pendingSave{save: s, snapshot: queued}, out)
}

// saveBootstrap replaces the saved records with the identity and a snapshot of the queued initial membership.
// It keeps any term and vote that this node already has.
func (w *writer) saveBootstrap(out *Output) {
	ms := *w.queuedBootstrap
	w.queuedBootstrap = nil
	s := &Save{Replace: true, Records: [][]byte{encodeIdentity(w.self.id), bootstrapSnapshot(ms).encode()}}
	hard := hardState{term: max(w.self.hardState.term, bootstrapTerm), vote: w.self.hardState.vote, commit: bootstrapIndex}
	w.savedHardState = hard
	s.Records = append(s.Records, hard.encode())
	w.startSave(&pendingSave{save: s, bootstrap: &ms}, out)
}

// saveReset discards everything but this node's identity.
func (w *writer) saveReset(out *Output) {
	assert.Reached("quorum: failed bootstrap abandoned")
	w.queuedReset = false
	w.savedHardState = hardState{}
	w.startSave(&pendingSave{save: &Save{Replace: true, Records: [][]byte{encodeIdentity(w.self.id)}}, reset: true}, out)
}
