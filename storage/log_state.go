package storage

import (
	"math"
	"sort"

	"github.com/pawlbroker/pawl/storage/record"
)

// A logState is a log at one moment, and is what a View points to. It is immutable once published.
// Its slices may share arrays with the next state, which only appends beyond their lengths.
//
// Invariants:
//   - start <= end.
//   - The sealed segments are ascending and contiguous, and active.base is the last one's next.
//   - No sealed segment is wholly below start.
//   - The active segment's index is the first entriesOnFile entries of its file, then pendingEntries, then
//     openRun.
type logState struct {
	start  record.Offset // the log start offset
	end    record.Offset // the log end offset
	epochs []EpochStart  // ascending by epoch and by offset

	compaction Compaction

	sealed []*segment
	active *segment // never nil; has no file before its first byte

	// These fields describe the active segment.
	size           int64            // bytes
	maxTime        record.Timestamp // greatest in the segment
	times          segmentTimes
	entriesOnFile  int64        // entries in the index file
	pendingEntries []indexEntry // finished entries that are not in the file yet
	openRun        runBuilder   // the unfinished entry after those
	tail           []tailEntry  // positions of the last batches, for Find; may be empty

	damage *CorruptionError // not nil if the log must not be used
	// unreadable is set if damage is an I/O error during recovery. It is not persisted; see heldJournal.
	unreadable bool
	// incomplete is set if the files only lack bytes that this state describes, so that Patch can
	// repair the log. It is not persisted either: every Open detects it again.
	incomplete bool

	generation uint32 // in the names of new segments; a truncation or reset raises it
}

func (s *logState) logID() LogID { return s.active.log }

// A tailEntry locates one batch. It takes only 8 bytes, so that an idle log costs little memory.
type tailEntry struct {
	offsetDelta uint32 // base offset relative to the segment's
	pos         uint32
}

const (
	maxTailEntries      = 64            // maximum number of entries in logState.tail
	maxOffsetDelta      = math.MaxInt32 // largest offset relative to a segment's base, as in Kafka
	maxPendingEntries   = 16            // pending index entries are written once there are this many
	initialTailCapacity = 2             // initial capacity of a tail, which doubles up to maxTailEntries
)

func newLogState(seg *segment) *logState {
	return &logState{start: seg.base, end: seg.base, active: seg, generation: seg.generation, maxTime: record.NoTimestamp}
}

// addBatch accounts for a batch that is appended to the active segment. It writes nothing. interval is the
// minimum number of bytes per index entry.
func (s *logState) addBatch(b record.Batch, interval int64) {
	s.addTail(b.BaseOffset())
	s.openRun.add(b, s.size)
	s.advanceEnd(b, int64(len(b)), interval)
}

// advanceEnd accounts for an appended batch of size bytes, which the caller has already added to s.openRun. It reads
// only the header.
func (s *logState) advanceEnd(b record.Batch, size, interval int64) {
	s.size += size
	s.end = b.NextOffset()
	s.maxTime = max(s.maxTime, b.MaxTimestamp())
	s.times.add(b)
	if s.size-s.openRun.pos >= interval {
		s.finishRun()
	}
	// The batch starts a new leader epoch.
	if n := len(s.epochs); n == 0 || s.epochs[n-1].Epoch < b.LeaderEpoch() {
		s.epochs = append(truncateEpochs(s.epochs, b.BaseOffset()), EpochStart{b.LeaderEpoch(), b.BaseOffset()})
	}
}

// addTail records in tail that a batch with the given base offset starts at the current end of the
// active segment. A full tail drops its older half.
func (s *logState) addTail(base record.Offset) {
	if len(s.tail) == maxTailEntries {
		s.tail = append(make([]tailEntry, 0, maxTailEntries), s.tail[maxTailEntries/2:]...)
	} else if len(s.tail) == cap(s.tail) {
		capacity := min(maxTailEntries, max(initialTailCapacity, 2*cap(s.tail)))
		s.tail = append(make([]tailEntry, 0, capacity), s.tail...)
	}
	s.tail = append(s.tail, tailEntry{uint32(base - s.active.base), uint32(s.size)})
}

// finishRun turns the unfinished index entry, if there is one, into a pending one.
func (s *logState) finishRun() {
	if s.openRun.numBatches > 0 {
		s.pendingEntries = append(s.pendingEntries, s.openRun.entry(s.size, s.maxTime))
		s.openRun = runBuilder{}
	}
}

// rollsBySize reports whether b must go to a new segment: the active one would exceed segmentBytes, or b's relative
// offsets or positions would not fit in 32 bits. An empty segment is never full.
func (s *logState) rollsBySize(b record.Batch, segmentBytes int64) bool {
	overflows := b.NextOffset()-s.active.base > maxOffsetDelta || s.size+int64(len(b)) > math.MaxUint32
	return s.size > 0 && (s.size+int64(len(b)) > segmentBytes || overflows)
}

// rollAtEnd is roll to a new segment at the log end.
func (s *logState) rollAtEnd() []indexEntry {
	return s.roll(s.active.newSegment(s.logID(), s.end, s.generation))
}

// roll seals the active segment and makes next the active one. It returns the
// entries that the sealed one's index file lacks.
func (s *logState) roll(next *segment) []indexEntry {
	s.finishRun()
	missing := s.pendingEntries
	old := s.active
	old.size = s.size
	old.next = s.end
	old.maxTime = s.maxTime
	old.times = s.times
	old.numEntries = s.entriesOnFile + int64(len(missing))
	if s.size > 0 {
		// Limiting the capacity forces a copy, so that states that share the array are not affected.
		s.sealed = append(s.sealed[:len(s.sealed):len(s.sealed)], old)
	}
	s.setActive(next)
	return missing
}

// setActive makes an empty segment the active one.
func (s *logState) setActive(active *segment) {
	s.active = active
	s.size = 0
	s.maxTime = record.NoTimestamp
	s.times = segmentTimes{}
	s.entriesOnFile = 0
	s.pendingEntries = nil
	s.openRun = runBuilder{}
	s.tail = nil
}

// segmentFor returns the segment that holds offset. It returns the first segment for a lower offset, and the
// active one for a higher offset.
func (s *logState) segmentFor(offset record.Offset) segmentView {
	i := sort.Search(len(s.sealed), func(i int) bool { return s.sealed[i].next > offset })
	return s.segmentAt(i)
}

// truncateEpochs drops the epochs that start at end or later.
func truncateEpochs(epochs []EpochStart, end record.Offset) []EpochStart {
	n := sort.Search(len(epochs), func(i int) bool { return epochs[i].Start >= end })
	if n == len(epochs) {
		return epochs
	}
	return epochs[:n:n]
}

// dropEpochsBefore drops the epochs that end before start. It keeps the epoch of the record just before
// start, which a replica whose log ends there needs to check for divergence.
func dropEpochsBefore(epochs []EpochStart, start record.Offset) []EpochStart {
	n := sort.Search(len(epochs), func(i int) bool { return epochs[i].Start >= start })
	return epochs[max(n-1, 0):]
}
