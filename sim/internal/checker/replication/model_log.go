package replication

import (
	"fmt"
	"slices"
	"sort"

	"github.com/pawlbroker/pawl/broker/coordinator/group"
	"github.com/pawlbroker/pawl/sim/internal/digest"
	"github.com/pawlbroker/pawl/storage/record"
)

// logModel is the model of one replica's log: what its disk must hold, according to the jobs that wrote it.
//
// Each batch has an entry. It is in inFlight from the submission of its append until the result. Success
// moves it to entries. A failure that may still have changed the disk moves it to inDoubt, and any other
// failure discards it. After a restart, applyRecovery requires the log to hold all of entries, and allows it
// to continue with batches from the other two lists.
//
// The batches in entries are contiguous, and the first may begin below start. They are always the batches
// as their leader wrote them, even if compaction has since rewritten them on disk.
//
// Every chain of hashes begins with 0, which also stands for an unknown hash (see chainAt).
//
// A log's origin is normally 0. When a follower discards its log and restarts it at a later offset, that offset becomes
// the origin. Unlike start, the origin stays where it is when old records are deleted.
//
// A restarted log must still get the same chain hashes as the other replicas, so it continues the chain of the
// partition's committed batches. Suppose that those are A = [0, 10) and B = [10, 20). With origin 10, chainBeforeFirst
// is simply A's hash. With origin 15, inside B, the follower's first batch is [15, 20), and the hash at 20 must
// nevertheless be B's. There are two such cases:
//
//   - Compaction has emptied B. The model stores all of B, and chains it to A's hash, kept in chainBeforeOrigin.
//   - B is a gap batch, kept in gapAtOrigin. The model stores [15, 20), and gives it B's hash.
type logModel struct {
	// start is the log start offset, or in a tiered partition the local one.
	start            record.Offset
	chainBeforeFirst uint64          // the chain hash before the first entry; it changes as old entries are deleted
	origin           record.Offset   // the offset at which the log was last empty; the replica never had earlier records
	entries          []batchEntry    // completed appends, and batches found by recovery
	inFlight         []batchEntry    // submitted appends without a result; their chain hashes are not set
	inDoubt          []batchEntry    // appends that failed but may have reached the disk
	pendingStarts    []record.Offset // submitted log start offsets that are pending or in doubt

	// chainBeforeOrigin is used only if origin lies inside a committed batch. It is the chain hash before that batch,
	// and becomes chainBeforeFirst when add stores the batch.
	chainBeforeOrigin uint64
	// gapAtOrigin is the committed gap batch that contains origin, or nil. A gap batch spans offsets but has no
	// records. The restore of a backup writes such batches to skip offsets.
	gapAtOrigin      *batchEntry
	compacted        bool // the files lack records of some entries
	startLowered     bool // the last reset lowered the log start offset
	rebuiltFromFiles bool // rebuilt from altered files, so its producer state is not checked

	// earlierProducers says what the replica knows of the producers that wrote below origin.
	earlierProducers earlierProducers
	// producersCompleteAt is the log end offset from which this replica's producer state is compared with that of the
	// others, if its leader sent it the state below origin. A leader remembers only each producer's latest batches, so
	// what it sent may lack batches that newer ones had displaced. The replica has those newer ones once it reaches the
	// high watermark of that moment, which is this offset.
	producersCompleteAt record.Offset
}

// batchEntry is one batch of a model log.
type batchEntry struct {
	base     record.Offset
	epoch    record.LeaderEpoch
	id       batchID // id.next is the offset after the batch
	chain    uint64  // hash of this batch and all before it; equal chains mean equal logs
	visible  bool    // in flight but already readable, so followers may have it
	unsynced bool    // written without a sync, so a power loss may drop it

	bytes        int64
	maxTimestamp record.Timestamp
	groupRecords []group.Record // its records, if the log is of __consumer_offsets
	marker       record.Marker  // zero if it is none
}

// chainAfter returns e's chain hash, given that of the log before it.
func (e *batchEntry) chainAfter(chain uint64) uint64 {
	d := digest.Digest(chain)
	d.Word(uint64(e.base))
	d.Word(uint64(e.epoch))
	d.Word(uint64(e.id.next))
	d.Word(uint64(e.id.crc))
	d.Word(uint64(e.id.producer))
	d.Word(uint64(e.id.sequence)<<16 | uint64(uint16(e.id.epoch)))
	return uint64(d)
}

func newBatchEntry(b record.Batch) batchEntry {
	marker, _ := b.Marker()
	return batchEntry{
		marker:       marker,
		base:         b.BaseOffset(),
		epoch:        b.LeaderEpoch(),
		id:           batchIDOf(b, b.BaseOffset()),
		bytes:        int64(len(b)),
		maxTimestamp: b.MaxTimestamp(),
	}
}

func (m *logModel) end() record.Offset {
	if n := len(m.entries); n > 0 {
		return m.entries[n-1].id.next
	}
	return m.start
}

func (m *logModel) chain() uint64 {
	if n := len(m.entries); n > 0 {
		return m.entries[n-1].chain
	}
	return m.chainBeforeFirst
}

// continueCommitted links a log that has just restarted at its origin to the partition's committed batches. See
// logModel for an example.
func (m *logModel) continueCommitted(committed []batchEntry) {
	m.chainBeforeFirst = chainAt(committed, 0, m.origin)
	// If the origin lies inside a batch, that batch is committed[i-1].
	i, _ := findEntry(committed, m.origin)
	if i > 1 {
		m.chainBeforeOrigin = committed[i-2].chain
	}
	if i > 0 && committed[i-1].id.count == 0 && committed[i-1].id.next > m.origin {
		m.gapAtOrigin = new(committed[i-1])
	}
}

// originIsWithin reports whether the log is compacted and empty, and its origin lies inside e. That happens
// when a follower restarts its log at the leader's log start offset, and compaction has emptied the batch
// there. The follower then fetches an empty batch that begins at the origin. The model stores the original
// batch e for it, although e begins earlier.
func (m *logModel) originIsWithin(e batchEntry) bool {
	return m.compacted && len(m.entries) == 0 && e.base < m.origin && m.origin < e.id.next
}

// add appends an entry. It returns false if the entry does not start at the log end.
func (m *logModel) add(e batchEntry) bool {
	if m.originIsWithin(e) {
		m.chainBeforeFirst = m.chainBeforeOrigin
		m.link(e)
		return true
	}
	// An empty log with no known earlier batch starts wherever its first batch does.
	if len(m.entries) == 0 && m.chainBeforeFirst == 0 {
		m.start = e.base
	}
	if e.base != m.end() {
		return false
	}
	m.link(e)
	return true
}

// link appends an entry with its chain hash. The rest of gapAtOrigin gets the hash of the whole gap.
func (m *logModel) link(e batchEntry) {
	e.chain = e.chainAfter(m.chain())
	if gap := m.gapAtOrigin; gap != nil && e.base <= m.origin && e.id.count == 0 && e.id.next == gap.id.next && e.epoch == gap.epoch {
		e.chain = gap.chain
	}
	m.entries = append(m.entries, e)
}

func (m *logModel) submitAppend(batches []record.Batch, unsynced bool) {
	for _, b := range batches {
		e := newBatchEntry(b)
		e.unsynced = unsynced
		m.inFlight = append(m.inFlight, e)
	}
}

// markFlushed records that all completed appends are durable.
func (m *logModel) markFlushed() {
	for i := range m.entries {
		m.entries[i].unsynced = false
	}
}

// dropUnsynced models a power loss that leaves the log ending at end, and reports whether it
// dropped anything. It drops nothing if that would lose a synced batch or split a batch.
func (m *logModel) dropUnsynced(end record.Offset) bool {
	kept := len(m.entries)
	for kept > 0 && m.entries[kept-1].id.next > end && m.entries[kept-1].unsynced {
		kept--
	}
	if kept == len(m.entries) || kept > 0 && m.entries[kept-1].id.next != end {
		return false
	}
	m.entries = m.entries[:kept]
	return true
}

// dropInFlight removes the n oldest in-flight entries.
func (m *logModel) dropInFlight(n int) {
	remaining := copy(m.inFlight, m.inFlight[min(n, len(m.inFlight)):])
	m.inFlight = m.inFlight[:remaining]
}

// markVisible records that an append has become readable before its sync. It finds the newest in-flight
// entry that equals the last of batches, and marks it and the contiguous entries before it. Older
// in-flight entries at the same offsets belong to appends that will be rejected.
func (m *logModel) markVisible(batches []record.Batch) {
	last := newBatchEntry(batches[len(batches)-1])
	isLast := func(e *batchEntry) bool { return e.base == last.base && e.epoch == last.epoch && e.id == last.id }
	i := len(m.inFlight) - 1
	for i >= 0 && !isLast(&m.inFlight[i]) {
		i--
	}
	for ; i >= 0; i-- {
		m.inFlight[i].visible = true
		if i > 0 && m.inFlight[i-1].id.next != m.inFlight[i].base {
			break
		}
	}
}

// failAppend removes the batches of a failed append from those in flight, and reports whether
// any was visible. inDoubt means that recovery may still find them.
func (m *logModel) failAppend(batches []record.Batch, inDoubt bool) (visible bool) {
	n := min(len(batches), len(m.inFlight))
	visible = slices.ContainsFunc(m.inFlight[:n], func(e batchEntry) bool { return e.visible })
	if inDoubt {
		m.inDoubt = append(m.inDoubt, m.inFlight[:n]...)
	}
	m.dropInFlight(len(batches))
	return visible
}

// completeAppend moves the batches of a completed append into the log. It returns false if they
// are not contiguous with it.
func (m *logModel) completeAppend(batches []record.Batch) bool {
	// Appends complete in order, so these batches are the oldest entries in flight.
	done := slices.Clone(m.inFlight[:min(len(batches), len(m.inFlight))])
	m.dropInFlight(len(batches))
	for i, b := range batches {
		e := newBatchEntry(b)
		if i < len(done) {
			e.groupRecords, e.unsynced = done[i].groupRecords, done[i].unsynced
		}
		if !m.add(e) {
			return false
		}
	}
	return true
}

// truncate removes the entries that extend beyond end.
func (m *logModel) truncate(end record.Offset) {
	kept := len(m.entries)
	for kept > 0 && m.entries[kept-1].id.next > end {
		kept--
	}
	m.entries = m.entries[:kept]
}

func (m *logModel) firstBatchOffset() record.Offset {
	if len(m.entries) > 0 {
		return m.entries[0].base
	}
	return m.start
}

// raiseStart advances the log start offset and drops the entries entirely below it.
func (m *logModel) raiseStart(start record.Offset) {
	dropped := 0
	for dropped < len(m.entries) && m.entries[dropped].id.next <= start {
		m.chainBeforeFirst = m.entries[dropped].chain
		dropped++
	}
	m.entries = m.entries[dropped:]
	m.start = max(m.start, start)
}

// applyRecovery checks a log that recovery found at [start, end). It must hold every completed
// append, and may continue with those that were in flight or in doubt, which are added to
// the model. The result describes the mismatch, or is "".
func (m *logModel) applyRecovery(start, end record.Offset) string {
	pending := append(m.inDoubt, m.inFlight...)
	m.inDoubt, m.inFlight = nil, nil
	if durable := m.end(); end < durable {
		return fmt.Sprintf("the log ends at %d, %d was durable", end, durable)
	}
	// If the model has batches, the log start must be unchanged, or one that a pending job was about to set.
	pendingStarts := m.pendingStarts
	m.pendingStarts = nil
	if len(m.entries) > 0 && start != m.start && !slices.Contains(pendingStarts, start) {
		return fmt.Sprintf("the log begins at %d, not at %d, nor at one of %v", start, m.start, pendingStarts)
	}

	for m.end() < end || len(m.entries) == 0 && end > start {
		offset := m.end()
		// The first batch of an empty model begins at the recovered start. But if a pending job set that start, the job
		// may have deleted pending batches below it, and the model must add those first.
		if len(m.entries) == 0 && !slices.Contains(pendingStarts, start) {
			offset = start
		}
		// Find the pending batch that begins at offset, or has the origin inside it. Search from the newest: if two
		// have the same offset, the disk rejected the earlier one, and the process ended before it got that result.
		i := len(pending) - 1
		for i >= 0 && pending[i].base != offset && !m.originIsWithin(pending[i]) {
			i--
		}
		if i < 0 || !m.add(pending[i]) {
			return fmt.Sprintf("offset %d was never written", offset)
		}
	}
	if m.end() != end && len(m.entries) > 0 {
		return fmt.Sprintf("the log ends at %d, within a batch", end)
	}
	return ""
}

// matchesRecovered reports whether a log that recovery found at [start, end) can be this one, possibly
// extended by pending appends, rather than a successor created after its deletion.
func (m *logModel) matchesRecovered(start, end record.Offset) bool {
	offset := m.end()
	if start >= offset && end > start {
		return false // it has none of this log's records
	}
	for _, e := range slices.Concat(m.inDoubt, m.inFlight) {
		if e.base == offset && offset < end {
			offset = e.id.next
		}
	}
	return offset == end
}

// hasRecord reports whether a completed or pending append has an offset in a leader epoch.
func (m *logModel) hasRecord(offset record.Offset, epoch record.LeaderEpoch) bool {
	holds := func(e batchEntry) bool { return e.base <= offset && offset < e.id.next && e.epoch == epoch }
	i, _ := findEntry(m.entries, offset+1)
	return i > 0 && holds(m.entries[i-1]) || slices.ContainsFunc(m.inFlight, holds) || slices.ContainsFunc(m.inDoubt, holds)
}

// maxProducerSearch is how many completed batches lastBatchOf examines.
const maxProducerSearch = 256

// lastBatchOf returns a producer's last batch or marker in the log that ends at end, or nil if it finds none. Of two
// appends in flight at one offset, the earlier one will fail.
func (m *logModel) lastBatchOf(producer record.ProducerID, end record.Offset) *batchEntry {
	for _, entries := range [][]batchEntry{m.inFlight, m.entries[max(0, len(m.entries)-maxProducerSearch):]} {
		for i := len(entries) - 1; i >= 0; i-- {
			if e := &entries[i]; e.id.next == end {
				if e.id.producer == producer {
					return new(*e)
				}
				end = e.base
			}
		}
	}
	return nil
}

// findEntry returns the index of the first entry at or after base, and whether it starts there.
func findEntry(entries []batchEntry, base record.Offset) (int, bool) {
	i := sort.Search(len(entries), func(i int) bool { return entries[i].base >= base })
	return i, i < len(entries) && entries[i].base == base
}

// chainAt returns the chain hash of the records below an offset:
//   - the hash of the entry that ends exactly at the offset, if there is one;
//   - chainBeforeFirst, the hash before entries[0], if no entry ends at or before the offset;
//   - otherwise 0, for unknown: the offset is inside a later entry, or beyond the last.
func chainAt(entries []batchEntry, chainBeforeFirst uint64, offset record.Offset) uint64 {
	i := sort.Search(len(entries), func(i int) bool { return entries[i].id.next >= offset })
	switch {
	case i < len(entries) && entries[i].id.next == offset:
		return entries[i].chain
	case i == 0:
		return chainBeforeFirst
	}
	return 0
}
