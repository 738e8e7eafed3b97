// Package producer tracks the idempotent and transactional producers of one
// partition: their epochs and sequences, their open transactions and the aborted
// ones. It is a pure state machine that can be rebuilt from the log's batch headers
// and markers.
//
// A batch is added when its append begins, so the state includes batches that a truncation may yet remove. A
// batch is committed once it is below the partition's high watermark, which the caller passes to
// State.SetHighWatermark. The state keeps every uncommitted batch, so that it can follow a truncation without reading
// the log. Of a producer's committed batches it needs only the last MaxCachedBatches, and dropping the older
// ones is called trimming.
//
// Sources: KIP-98 (idempotence and transactions), KIP-360 (unknown producers),
// KAFKA-15591 (first sequence in a new partition).
package producer

import (
	"math"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// MaxCachedBatches is how many of a producer's last batches are remembered, so that their
// retries are recognised. It is the limit of max.in.flight.requests.per.connection.
const MaxCachedBatches = 5

// Batch is what producer state needs to know of a record batch.
type Batch struct {
	ID    record.ProducerID
	Epoch record.ProducerEpoch
	First record.Sequence // -1 in a batch written by the broker
	Last  record.Sequence
	Base  record.Offset // of the first record
	Next  record.Offset // one past the last record

	Transactional bool
	IsMarker      bool
	Marker        record.Marker

	AppendTime record.Timestamp // the log append time, or 0 if the batch has none

	// Connection identifies the client connection on which the batch arrived. Later connections have higher values.
	// Only Check and RecordRejection use it.
	Connection uint64
}

// AnyConnection is the Connection of a rejected batch that must be retried first on every connection.
const AnyConnection = math.MaxUint64

// BatchOf describes a batch. Base and Next are meaningless until offsets are assigned.
func BatchOf(b record.Batch) Batch {
	m, isMarker := b.Marker()
	var appendTime record.Timestamp
	if b.LogAppendTime() {
		appendTime = b.MaxTimestamp()
	}
	return Batch{
		ID: b.ProducerID(), Epoch: b.ProducerEpoch(), First: b.BaseSequence(), Last: b.LastSequence(),
		Base: b.BaseOffset(), Next: b.NextOffset(), Transactional: b.Transactional(), IsMarker: isMarker, Marker: m,
		AppendTime: appendTime,
	}
}

// batchMetadata is a data batch that is in the log or in flight.
type batchMetadata struct {
	epoch         record.ProducerEpoch
	firstSequence record.Sequence
	lastSequence  record.Sequence
	baseOffset    record.Offset
	nextOffset    record.Offset

	appendTime record.Timestamp // as in Batch; snapshots do not keep it
}

// producerEntry is the state of one producer: its recent data batches and transaction markers.
//
// Invariant: batches and markers ascend by offset, and are not both empty. They hold at least the last
// MaxCachedBatches committed batches, the last committed marker, and everything uncommitted, less what TrimRebuilt drops.
type producerEntry struct {
	batches    []batchMetadata
	markers    []marker
	lastActive clock.Instant // monotonic time of the last write, or of the restart if it has not written since
	trimmed    bool          // the log may have older batches of this producer than those above
	unpackings uint8         // how often it has left a run, up to maxUnpackings

	// restoredWrite is the wall time of the last write, if a snapshot had it and the producer has not written since.
	restoredWrite record.Timestamp
	generation    uint64 // see producerSet
}

// lastBatch returns the producer's last data batch. If it has none or e is nil, the epoch and sequences are -1.
func (e *producerEntry) lastBatch() batchMetadata {
	if e == nil || len(e.batches) == 0 {
		return batchMetadata{epoch: -1, firstSequence: -1, lastSequence: -1}
	}
	return e.batches[len(e.batches)-1]
}

func (e *producerEntry) epoch() record.ProducerEpoch {
	return max(e.lastBatch().epoch, e.lastMarker().epoch)
}

// start returns the offset of the first batch or marker that the entry has.
func (e *producerEntry) start() record.Offset {
	start := record.Offset(math.MaxInt64)
	if len(e.batches) > 0 {
		start = e.batches[0].baseOffset
	}
	if len(e.markers) > 0 {
		start = min(start, e.markers[0].offset)
	}
	return start
}

// hasExcess reports whether trim would drop something if everything were committed.
func (e *producerEntry) hasExcess() bool {
	return len(e.batches) > MaxCachedBatches || len(e.markers) > 1
}

// end returns the offset after the producer's last batch or marker.
func (e *producerEntry) end() record.Offset {
	return max(e.lastBatch().nextOffset, e.lastMarker().offset+1)
}

// below returns the batches and markers that end at or below end.
func (e *producerEntry) below(end record.Offset) ([]batchMetadata, []marker) {
	batches, markers := e.batches, e.markers
	for len(batches) > 0 && batches[len(batches)-1].nextOffset > end {
		batches = batches[:len(batches)-1]
	}
	for len(markers) > 0 && markers[len(markers)-1].offset >= end {
		markers = markers[:len(markers)-1]
	}
	return batches, markers
}

// State is the producers of one partition. Those with a batch or marker in the log are in producers. Those
// whose only batches were rejected are in rejected, so that they cannot skip the rejected ones. No producer
// is in both.
type State struct {
	producers     *producerSet
	rejected      map[record.ProducerID]rejectedBatch // not in snapshots, because no request outlives the process
	txns          *transactions                       // nil until the first transactional batch
	highWatermark record.Offset                       // the high watermark, as last passed to SetHighWatermark
}

// Len is how many producers are known.
func (s *State) Len() int { return s.producers.len() }

// Add records a batch that is being appended. Truncate can undo it as long as it is not committed.
func (s *State) Add(b Batch, now clock.Instant) {
	if b.ID == record.NoProducer {
		return
	}
	if s.producers == nil {
		s.producers = newProducerSet()
	}
	e := s.producers.edit(b.ID)
	if len(e.batches)+len(e.markers) == 0 {
		delete(s.rejected, b.ID)
	}
	assert.That(e.lastBatch().nextOffset <= b.Base, "producer: batches added out of offset order")
	e.lastActive = now
	e.restoredWrite = 0
	s.producers.unstamped = true
	if b.IsMarker {
		e.markers = append(e.markers, marker{
			offset: b.Base, decision: b.Marker.Decision, coordinatorEpoch: b.Marker.CoordinatorEpoch, epoch: b.Epoch,
		})
	} else {
		batch := batchMetadata{
			epoch:         b.Epoch,
			firstSequence: b.First,
			lastSequence:  b.Last,
			baseOffset:    b.Base,
			nextOffset:    b.Next,
			appendTime:    b.AppendTime,
		}
		if b.First < 0 { // written by the broker, without sequences
			batch.firstSequence, batch.lastSequence = -1, -1
		}
		e.batches = append(e.batches, batch)
	}
	e.trim(s.highWatermark)
	if b.Transactional {
		if s.txns == nil {
			s.txns = &transactions{open: map[record.ProducerID]*transaction{}}
		}
		s.txns.add(b, now)
	}
}

// SetHighWatermark sets the high watermark: everything below end is committed. A lower value than before is ignored.
func (s *State) SetHighWatermark(end record.Offset) {
	s.highWatermark = max(s.highWatermark, end)
	if s.txns != nil {
		s.txns.stabilize(s.highWatermark)
	}
}

// Trim trims all producers. Add trims only the producer that writes, so an idle one keeps batches that have
// been committed since its last write.
func (s *State) Trim() {
	for _, id := range matching(s.producers.all(), (*producerEntry).hasExcess) {
		s.producers.edit(id).trim(s.highWatermark)
	}
}

// TrimRebuilt ends a replay that was sure to include only each producer's last MaxCachedBatches from an offset on. It
// drops the batches before those, which may have gaps, so that a truncation cannot make them the last ones.
func (s *State) TrimRebuilt(from record.Offset) {
	mayHaveGaps := func(e *producerEntry) bool {
		older := len(e.batches) - MaxCachedBatches
		return older >= 0 && e.batches[older].baseOffset >= from
	}
	for _, id := range matching(s.producers.above(from), mayHaveGaps) {
		e := s.producers.edit(id)
		e.batches, e.trimmed = slices.Delete(e.batches, 0, len(e.batches)-MaxCachedBatches), true
	}
}

// trim drops the committed batches except the last MaxCachedBatches, and the committed markers except the
// last. What remains suffices even if all uncommitted records are truncated.
func (e *producerEntry) trim(highWatermark record.Offset) {
	committed := 0
	for committed < len(e.batches) && e.batches[committed].nextOffset <= highWatermark {
		committed++
	}
	if drop := committed - MaxCachedBatches; drop > 0 {
		kept := copy(e.batches, e.batches[drop:])
		e.batches = e.batches[:kept]
		e.trimmed = true
	}
	for len(e.markers) > 1 && e.markers[1].offset < highWatermark {
		e.markers = slices.Delete(e.markers, 0, 1)
	}
}

// CanTruncate reports whether Truncate(end) would give exactly the state of a log that ends at end. It would not if
// that state needs batches that were already trimmed. The caller must then rebuild the state from the log
// instead of calling Truncate.
func (s *State) CanTruncate(end record.Offset) bool {
	for _, e := range s.producers.above(end) {
		kept, _ := e.below(end)
		losesBatches := len(kept) < len(e.batches)
		// The producer would be left with too few batches, although the log may have older ones.
		if losesBatches && e.trimmed && len(kept) < MaxCachedBatches {
			return false
		}
	}
	// A transaction is forgotten once its marker is committed, so Truncate could not reopen it after a
	// truncation below the high watermark.
	return s.txns == nil || end >= s.highWatermark
}

// HasMarkerFrom reports whether a producer has a transaction marker at or after an offset.
func (s *State) HasMarkerFrom(offset record.Offset) bool {
	for _, e := range s.producers.above(offset) {
		if _, earlier := e.below(offset); len(earlier) < len(e.markers) {
			return true
		}
	}
	return false
}

// Truncate undoes every batch that reaches past end, after a truncation.
func (s *State) Truncate(end record.Offset) {
	s.highWatermark = min(s.highWatermark, end)
	if s.producers != nil {
		s.producers.expiredBelow = min(s.producers.expiredBelow, end)
	}
	for _, id := range matching(s.producers.above(end), func(e *producerEntry) bool { return e.end() > end }) {
		e := s.producers.edit(id)
		e.batches, e.markers = e.below(end)
		if len(e.batches)+len(e.markers) == 0 {
			s.producers.remove(id)
		}
	}
	if s.txns != nil {
		s.txns.truncate(end)
	}
}

// Hash digests the state of the log up to end, so that a live state can be compared
// with one rebuilt from the log.
func (s *State) Hash(end record.Offset) uint64 {
	// FNV-1a over whole values, with a shift that folds the high bits into the low ones.
	const fnvOffsetBasis, fnvPrime = 14695981039346656037, 1099511628211
	h := uint64(fnvOffsetBasis)
	mix := func(values ...int64) {
		for _, v := range values {
			h ^= uint64(v)
			h *= fnvPrime
			h ^= h >> 29
		}
	}
	for id, e := range s.producers.all() {
		batches, markers := e.below(end)
		if len(batches)+len(markers) > 0 {
			mix(int64(id))
		}
		// Cover only what trim always keeps, so that the hash does not depend on when it ran.
		for _, b := range batches[max(0, len(batches)-MaxCachedBatches):] {
			mix(int64(b.epoch), int64(b.firstSequence), int64(b.lastSequence), int64(b.baseOffset), int64(b.nextOffset))
		}
		for _, m := range markers[max(0, len(markers)-1):] {
			mix(int64(m.offset), int64(m.decision), int64(m.coordinatorEpoch), int64(m.epoch))
		}
	}
	return h
}
