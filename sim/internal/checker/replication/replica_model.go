package replication

import (
	"fmt"
	"slices"
	"sort"

	"github.com/pawlbroker/pawl/broker/group"
	"github.com/pawlbroker/pawl/sim/digest"
	"github.com/pawlbroker/pawl/storage/record"
)

// logModel is the model of one replica's log: what its disk must hold, according to the jobs that wrote it.
//
// Each batch is an entry. It is in inFlight from the submission of its append until the result. Success
// moves it to entries. A failure that may still have changed the disk moves it to inDoubt, and any other
// failure discards it. After a restart, recovered requires the log to hold all of entries, and allows it to
// continue with batches from the other two lists.
//
// The batches in entries are contiguous, and the first may begin below start. They are always the batches
// as their leader wrote them, even if compaction has since rewritten them on disk.
type logModel struct {
	// start is the log start offset.
	start         record.Offset
	base          uint64          // the chain hash before the first entry
	origin        record.Offset   // the offset at which the log was last empty; the replica never had earlier records
	entries       []entry         // completed appends, and batches found by recovery
	inFlight      []entry         // submitted appends without a result; their chain hashes are not set
	inDoubt       []entry         // appends that failed but may have reached the disk
	pendingStarts []record.Offset // submitted log start offsets that are pending or in doubt

	// beforeOrigin is the chain hash before the batch that contains origin, if there is
	// one.
	beforeOrigin uint64
	compacted    bool // the files lack records of some entries
	relearned    bool // rebuilt from altered files, so its producer state is not checked
}

// entry is one batch of a model log.
type entry struct {
	base     record.Offset
	epoch    record.LeaderEpoch
	id       batchID
	chain    uint64 // hash of this batch and all before it; equal chains mean equal logs
	visible  bool   // in flight but already readable, so followers may have it
	unsynced bool   // written without a sync, so a power loss may drop it

	groups []group.Record // its records, if the log is of __consumer_offsets
}

// chainAfter returns e's chain hash, given that of the log before it.
func (e *entry) chainAfter(chain uint64) uint64 {
	d := digest.Digest(chain)
	d.Word(uint64(e.base))
	d.Word(uint64(e.epoch))
	d.Word(uint64(e.id.next))
	d.Word(uint64(e.id.crc))
	d.Word(uint64(e.id.producer))
	d.Word(uint64(e.id.sequence)<<16 | uint64(uint16(e.id.epoch)))
	return uint64(d)
}

func newEntry(b record.Batch) entry {
	return entry{base: b.BaseOffset(), epoch: b.LeaderEpoch(), id: identify(b, b.BaseOffset())}
}

func (g *logModel) end() record.Offset {
	if n := len(g.entries); n > 0 {
		return g.entries[n-1].id.next
	}
	return g.start
}

// chain returns the chain hash of the whole log.
func (g *logModel) chain() uint64 {
	if n := len(g.entries); n > 0 {
		return g.entries[n-1].chain
	}
	return g.base
}

// beginsWithin reports whether the log is compacted and empty, and its origin lies inside e. That happens
// when a follower restarts its log at the leader's log start offset, and compaction has emptied the batch
// there. The follower then fetches an empty batch that begins at the origin. The model stores the original
// batch e for it, although e begins earlier.
func (g *logModel) beginsWithin(e entry) bool {
	return g.compacted && len(g.entries) == 0 && e.base < g.origin && g.origin < e.id.next
}

// add appends an entry. It returns false if the entry does not start at the log end.
func (g *logModel) add(e entry) bool {
	if g.beginsWithin(e) {
		g.base, e.chain = g.beforeOrigin, e.chainAfter(g.beforeOrigin)
		g.entries = append(g.entries, e)
		return true
	}
	if len(g.entries) == 0 && g.base == 0 {
		g.start = e.base // the first append sets the log start
	}
	if e.base != g.end() {
		return false
	}
	e.chain = e.chainAfter(g.chain())
	g.entries = append(g.entries, e)
	return true
}

// submitted records the batches of an append as in flight.
func (g *logModel) submitted(batches []record.Batch, unsynced bool) {
	for _, b := range batches {
		e := newEntry(b)
		e.unsynced = unsynced
		g.inFlight = append(g.inFlight, e)
	}
}

// flushed records that all completed appends are durable.
func (g *logModel) flushed() {
	for i := range g.entries {
		g.entries[i].unsynced = false
	}
}

// dropUnsynced models a power loss that leaves the log ending at end, and reports whether it
// dropped anything. It drops nothing if that would lose a synced batch or split a batch.
func (g *logModel) dropUnsynced(end record.Offset) bool {
	n := len(g.entries)
	for n > 0 && g.entries[n-1].id.next > end && g.entries[n-1].unsynced {
		n--
	}
	if n == len(g.entries) || n > 0 && g.entries[n-1].id.next != end {
		return false
	}
	g.entries = g.entries[:n]
	return true
}

// dropInFlight removes the n oldest in-flight entries.
func (g *logModel) dropInFlight(n int) {
	g.inFlight = g.inFlight[:copy(g.inFlight, g.inFlight[min(n, len(g.inFlight)):])]
}

// markVisible records that an append has become readable before its sync. It finds the newest in-flight
// entry that equals the last of batches, and marks it and the contiguous entries before it. Older
// in-flight entries at the same offsets belong to appends that will be rejected.
func (g *logModel) markVisible(batches []record.Batch) {
	last := newEntry(batches[len(batches)-1])
	i := len(g.inFlight) - 1
	for i >= 0 && (g.inFlight[i].base != last.base || g.inFlight[i].epoch != last.epoch || g.inFlight[i].id != last.id) {
		i--
	}
	for ; i >= 0; i-- {
		g.inFlight[i].visible = true
		if i > 0 && g.inFlight[i-1].id.next != g.inFlight[i].base {
			break
		}
	}
}

// failed removes the batches of a failed append from those in flight, and reports whether
// any was visible. inDoubt means that recovery may still find them.
func (g *logModel) failed(batches []record.Batch, inDoubt bool) (visible bool) {
	n := min(len(batches), len(g.inFlight))
	visible = slices.ContainsFunc(g.inFlight[:n], func(e entry) bool { return e.visible })
	if inDoubt {
		g.inDoubt = append(g.inDoubt, g.inFlight[:n]...)
	}
	g.dropInFlight(len(batches))
	return visible
}

// written moves the batches of a completed append into the log. It returns false if they
// are not contiguous with it.
func (g *logModel) written(batches []record.Batch) bool {
	// Appends complete in order, so these batches are the oldest entries in flight.
	done := slices.Clone(g.inFlight[:min(len(batches), len(g.inFlight))])
	g.dropInFlight(len(batches))
	for i, b := range batches {
		e := newEntry(b)
		if i < len(done) {
			e.groups, e.unsynced = done[i].groups, done[i].unsynced
		}
		if !g.add(e) {
			return false
		}
	}
	return true
}

// truncate removes the entries that extend beyond end.
func (g *logModel) truncate(end record.Offset) {
	n := len(g.entries)
	for n > 0 && g.entries[n-1].id.next > end {
		n--
	}
	g.entries = g.entries[:n]
}

// firstBatchOffset returns the base offset of the first entry, or start if there is none.
func (g *logModel) firstBatchOffset() record.Offset {
	if len(g.entries) > 0 {
		return g.entries[0].base
	}
	return g.start
}

// raiseStart advances the log start offset and drops the entries entirely below it.
func (g *logModel) raiseStart(start record.Offset) {
	n := 0
	for n < len(g.entries) && g.entries[n].id.next <= start {
		g.base = g.entries[n].chain
		n++
	}
	g.entries = g.entries[n:]
	g.start = max(g.start, start)
}

// recovered checks a log that recovery found at [start, end). It must hold every completed
// append, and may continue with those that were in flight or in doubt, which are added to
// the model. The result describes the mismatch, or is "".
func (g *logModel) recovered(start, end record.Offset) string {
	pending := append(g.inDoubt, g.inFlight...)
	g.inDoubt, g.inFlight = nil, nil
	if durable := g.end(); end < durable {
		return fmt.Sprintf("the log ends at %d, %d was durable", end, durable)
	}
	// The log start must be unchanged, or one that a pending job was about to set.
	raising := g.pendingStarts
	g.pendingStarts = nil
	if len(g.entries) > 0 && start != g.start && !slices.Contains(raising, start) {
		return fmt.Sprintf("the log begins at %d, not at %d, nor at one of %v", start, g.start, raising)
	}
	// Add pending batches until the model reaches end. An empty model begins at the recovered start,
	// unless that start came from a pending job, in which case the batches may begin earlier.
	for g.end() < end || len(g.entries) == 0 && end > start {
		at := g.end()
		if len(g.entries) == 0 && !slices.Contains(raising, start) {
			at = start
		}
		// Search from the newest. If two pending batches have the same offset, the disk rejected the
		// earlier one, and the process ended before it got that result.
		i := len(pending) - 1
		for i >= 0 && pending[i].base != at && !g.beginsWithin(pending[i]) {
			i--
		}
		if i < 0 || !g.add(pending[i]) {
			return fmt.Sprintf("offset %d was never written", at)
		}
	}
	if g.end() != end && len(g.entries) > 0 {
		return fmt.Sprintf("the log ends at %d, within a batch", end)
	}
	return ""
}

// survives reports whether a log that recovery found at [start, end) can be this one, possibly
// extended by pending appends, rather than a successor created after its deletion.
func (g *logModel) survives(start, end record.Offset) bool {
	at := g.end()
	if start >= at && end > start {
		return false // it has none of this log's records
	}
	// See whether the pending appends lead exactly to end.
	for _, e := range slices.Concat(g.inDoubt, g.inFlight) {
		if e.base == at && at < end {
			at = e.id.next
		}
	}
	return at == end
}

// find returns the index of the first entry at or after base, and whether it starts there.
func find(entries []entry, base record.Offset) (int, bool) {
	i := sort.Search(len(entries), func(i int) bool { return entries[i].base >= base })
	return i, i < len(entries) && entries[i].base == base
}

// chainAt returns the chain hash of the records below at. base is the chain hash before the first entry,
// and is the result if there are no entries or at precedes the end of the first. Otherwise a batch must
// end exactly at at, and the result is 0 if none does.
func chainAt(entries []entry, base uint64, at record.Offset) uint64 {
	i := sort.Search(len(entries), func(i int) bool { return entries[i].id.next >= at })
	switch {
	case i < len(entries) && entries[i].id.next == at:
		return entries[i].chain
	case i == 0:
		return base
	}
	return 0
}
