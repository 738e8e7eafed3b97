package transaction

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller/epochgap"
	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// shard holds the transactional ids of one partition of __transaction_state. An idle id
// costs only its entry.
type shard struct {
	*Coordinator
	epoch record.LeaderEpoch // the coordinator epoch
	image metadata.Image
	// lossEpoch changes whenever the partition may have lost committed records: with an unclean election, and with a
	// recovery of the quorum. It is 0 before the first.
	lossEpoch record.LeaderEpoch

	entries     map[string]*entry
	ids         component.Index          // the keys of entries
	peakEntries int                      // for component.ShrinkMap
	initialized map[string]bool          // the ids of entries that have got a new instance since the load; see skipEpochs
	restored    map[string]Producer      // the owners of the loaded entries that are older than Config.CopiedAt
	deadlines   map[string]clock.Instant // when the transaction of each id in the Ongoing state times out
	completions map[string]*completion   // the progress of the markers of each id in a Prepare state

	// When Wake next scans these maps, or clock.Never.
	nextExpiryScan     clock.Instant // entries, for idle ids
	nextCompletionScan clock.Instant // completions, for due retries and waits

	start  component.Sweep // resumes the loaded transactions, before expiry takes over nextExpiryScan
	expiry idExpiry

	timeoutScan         component.Sweep
	nextTimeoutSlice    clock.Instant // while timeoutScan is running
	firstDeadline       clock.Instant // no later than any of deadlines, once timeoutScan has ended
	earliestTimeoutScan clock.Instant // the end of the pause after the last scan of deadlines

	// These fields serve backups, which pause commits and then verify that none was decided meanwhile; see pause.go.
	replayedEnd    record.Offset // the offset after the last replayed record
	commitPosition record.Offset // the offset after the last PrepareCommit record, or the end of the load if later
	pausedUntil    clock.Instant // no commit begins before this time
}

// entry is the state of a transactional id, with the offset of the record that holds it.
type entry struct {
	state
	offset record.Offset // of the record
}

func (c *Coordinator) newShard(index int32, epoch record.LeaderEpoch, image metadata.Image) coordination.Shard {
	lossEpoch := epoch - epoch%epochgap.Size
	if t, ok := image.Topic(metadata.TransactionState); ok {
		if p, ok := image.Partition(t.ID, index); ok {
			lossEpoch = max(lossEpoch, p.UncleanEpoch)
		}
	}
	return &shard{
		Coordinator: c, epoch: epoch, image: image, lossEpoch: lossEpoch,
		entries: map[string]*entry{}, initialized: map[string]bool{}, restored: map[string]Producer{},
		deadlines: map[string]clock.Instant{}, completions: map[string]*completion{},
		nextExpiryScan: clock.Never, firstDeadline: clock.Never, nextCompletionScan: clock.Never,
	}
}

// Replay implements coordination.Shard.
func (s *shard) Replay(e coordination.Entry) error {
	s.replayedEnd = e.Offset + 1
	if e.Txn != nil {
		return nil // a marker, which is here only because a client added this partition to a transaction
	}
	id, err := decodeKey(e.Key)
	if err != nil {
		return err
	}
	if e.Value == nil {
		delete(s.entries, id)
		s.ids.Remove(id)
		delete(s.initialized, id)
		delete(s.restored, id)
		return nil
	}
	st, err := decodeState(e.Value)
	if err != nil {
		return err
	}
	if s.entries[id] == nil {
		s.ids.Add(id)
	}
	s.entries[id] = &entry{st, e.Offset}
	if st.status == prepareCommit {
		s.commitPosition = s.replayedEnd
	}
	return nil
}

// writeState emits the record that sets an id's next state. s.entries changes only when the runtime replays that
// record, after the current operation. committed, if not nil, runs once the record has committed.
func writeState(id string, st state, committed coordination.Operation, at eventTime, fx *effects) {
	st.updatedAt = at.Time()
	fx.Writes = append(fx.Writes, coordination.Write{Records: []coordination.Record{{Key: encodeKey(id), Value: st.encode()}}, Committed: committed})
}

// Start implements coordination.Shard. It resumes the transactions in progress.
func (s *shard) Start(image metadata.Image, at eventTime, fx *effects) {
	s.image = image
	s.commitPosition = s.replayedEnd // compaction may have removed the last decision
	s.continueStart(at, fx)
}

// Starting implements coordination.SlicedStarter.
func (s *shard) Starting() bool { return s.start.Running() }

func (s *shard) continueStart(at eventTime, fx *effects) {
	ended := s.start.Advance(&s.ids, at.Budget, func(id string) bool {
		e := s.entries[id]
		if s.Config.CopiedAt > 0 && e.updatedAt < s.Config.CopiedAt {
			s.restored[id] = e.afterMarkers().current
		}
		switch {
		case e.isPrepared():
			assert.Reached("transaction: markers resumed after a load")
			s.newCompletion(id, at).start(at, fx)
		case !e.isIdle():
			s.setDeadline(id, e.state, at)
		}
		return true
	})
	s.nextExpiryScan = at.NextSlice()
	if ended {
		s.nextExpiryScan = at.Now.Add(min(s.Config.ExpiryCheckInterval, maxFirstExpiryDelay))
	}
}

// SetImage implements coordination.Shard. It sends outstanding markers again if their partition has a new
// leader. It skips a completion whose Prepare record has not committed, which has nil pendingMarkers.
func (s *shard) SetImage(image metadata.Image, delta metadata.Delta, at eventTime, fx *effects) {
	s.image = image
	for _, id := range keysWhere(s.completions, func(c *completion) bool { return c.pendingMarkers != nil }) {
		if len(delta.Partitions) > 0 { // the leader may learn of the change a moment later, and reject this attempt too
			s.completions[id].backoff = minMarkerBackoff
		}
		s.completions[id].sendMarkers(at, fx)
	}
}

// NextWake implements coordination.Shard.
func (s *shard) NextWake() clock.Instant {
	return min(s.nextCompletionScan, s.nextTimeoutScan(), s.nextExpiryScan)
}

// Wake implements coordination.Shard. It runs only one of the due scans per call, so that the records of
// that scan are replayed before the next scan runs.
func (s *shard) Wake(at eventTime, fx *effects) {
	switch {
	case at.Now >= s.nextCompletionScan:
		s.nextCompletionScan = clock.Never
		for _, id := range slices.Sorted(maps.Keys(s.completions)) {
			s.completions[id].wake(at, fx)
		}
	case at.Now >= s.nextTimeoutScan():
		s.abortTimedOut(at, fx)
	case at.Now >= s.nextExpiryScan && s.Starting():
		s.continueStart(at, fx)
	case at.Now >= s.nextExpiryScan:
		s.expireIDs(at, fx)
	}
}

// stateAfterMarkers returns the state that a transactional id will have once any outstanding markers are written.
// Requests are validated against that state.
func (s *shard) stateAfterMarkers(id string) (state, error) {
	if e := s.entries[id]; e != nil {
		return e.afterMarkers(), nil
	}
	return state{}, wire.ErrProducerIDMapping
}

// checkNotRestored fences a producer that may have outlived a cold restore, and so may be in a transaction whose first
// records are undone. It can still abort, and its next epoch is not fenced.
func (s *shard) checkNotRestored(id string, p Producer) error {
	if owner, ok := s.restored[id]; ok && owner == p {
		return wire.ErrProducerFenced
	}
	return nil
}

// checkNoPendingMarkers returns a markersPendingError while the id's markers are outstanding.
func (s *shard) checkNoPendingMarkers(id string) error {
	if c := s.completions[id]; c != nil {
		return markersPendingError{c}
	}
	return nil
}

// nextProducer returns the producer that follows p: the same id with the next epoch, or a new id with epoch 0
// if p is noProducer or its epochs are exhausted. It fails if no new id is available yet.
func (s *shard) nextProducer(p Producer) (Producer, error) {
	if p != noProducer {
		if p.Epoch < s.Config.MaxEpoch {
			return Producer{p.ID, p.Epoch + 1}, nil
		}
		assert.Reached("transaction: producer epoch exhausted")
	}
	if id, ok := s.NewProducerID(); ok {
		return Producer{ID: id}, nil
	}
	return noProducer, errNoProducerID
}

// keysWhere returns the sorted keys of the matching values.
func keysWhere[K cmp.Ordered, V any](m map[K]V, match func(V) bool) (keys []K) {
	for k, v := range m { //pawl:unordered sorted below
		if match(v) {
			keys = append(keys, k)
		}
	}
	slices.Sort(keys)
	return keys
}
