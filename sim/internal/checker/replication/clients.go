package replication

import (
	"maps"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// clientChecker checks what clients report: fetched and acknowledged batches, offsets, errors and producer ids. It
// compares each report with the earlier ones of all clients, and with the partition's committed batches.
type clientChecker struct {
	*clusterModel
	cleanup interface {
		Model(p history.Partition) *cleanup.Log
		isMisplaced(id storage.LogID, p history.Partition, b record.Batch) bool
		producerMayHaveExpired(p history.Partition, earlier, later record.Offset) bool
	}
	clientLogs  map[history.Partition]*clientLog
	producerIDs map[record.ProducerID]record.ProducerEpoch // every producer id that was issued
}

// clientLog is what clients have observed of one partition.
type clientLog struct {
	batches            map[record.Offset]batchID // by base offset
	observedEnd        record.Offset             // everything below it was acknowledged or served
	deleteRequested    record.Offset             // a client has requested deletion below it
	deleteAllRequested bool                      // a client has requested deletion of all committed records
	confirmedStart     record.Offset             // a response has confirmed deletion below it
	replicaRebuilt     bool                      // a replica lost its early producer state; see ProducerStateMayBeLost
}

func (c *clientChecker) clientLog(p history.Partition) *clientLog {
	observed := c.clientLogs[p]
	if observed == nil {
		observed = &clientLog{batches: map[record.Offset]batchID{}}
		c.clientLogs[p] = observed
	}
	return observed
}

func (c *clientChecker) observedPartitions() []history.Partition {
	return slices.SortedFunc(maps.Keys(c.clientLogs), history.Partition.Compare) //pawl:total-order keys of a map are unique
}

// misledConsumer is why a run is not fully checked once a batch was served with a corrupt base offset or leader epoch. A
// real client would accept that batch and lose its position. The simulated one drops it, so that the run can go on.
const misledConsumer = "a real consumer would have accepted a corrupt batch header"

// Served checks a batch that a client fetched, and reports whether the client may use it.
// It implements kafka.Watcher, as do the other client callbacks.
func (c *clientChecker) Served(p history.Partition, b record.Batch) bool {
	if c.cleanup.Model(p) != nil { // the topic has a cleanup model, since retention or compaction may remove records
		return c.checkServedAgainstModel(p, b)
	}
	base := b.BaseOffset()
	if c.hasCorruptBaseOffset(p, base, batchIDOf(b, base)) {
		assert.Reached("checker: batch served with a corrupt base offset")
		c.Exempt.Skip(misledConsumer)
		return false
	}
	c.checkObserved("served", p, base, batchIDOf(b, base))
	return true
}

func (c *clientChecker) checkServedAgainstModel(p history.Partition, b record.Batch) bool {
	stored, failure := c.cleanup.Model(p).Verify(b)
	if failure != nil {
		if c.cleanup.isMisplaced(c.logIDs[p], p, b) {
			c.Exempt.Skip(misledConsumer)
		} else {
			c.Violate(failure.Check, "%s; %s as served", failure.Text, p)
		}
		return false
	}
	for _, original := range stored.Originals {
		base := original.Bytes.BaseOffset()
		c.checkObserved("served", p, base, batchIDOf(original.Bytes, base))
	}
	return true
}

// hasCorruptBaseOffset reports whether a batch equals a committed one except for its base
// offset, and a fault has changed its log's files. No CRC covers the base offset, so no
// client could detect that.
func (c *clientChecker) hasCorruptBaseOffset(p history.Partition, base record.Offset, b batchID) bool {
	id := c.logIDs[p]
	model := c.partitions[id]
	if model == nil || !c.Exempt.Holds(exempt.Partition(p), exempt.CorruptHeader) {
		return false
	}
	// A log can have the same batch at two offsets, as after a retry by an expired producer.
	for _, era := range model.eras {
		if i, ok := findEntry(era.committed, base); ok && era.committed[i].id == b {
			return false
		}
	}
	for _, era := range model.eras {
		for _, original := range era.committed {
			// An id depends on the base offset only through next, so move that by the difference.
			shifted := original.id
			shifted.next += base - original.base
			if shifted == b {
				return c.Exempt.Excuses(exempt.Partition(p), exempt.CorruptHeader)
			}
		}
	}
	return false
}

// Acked checks a batch that was acknowledged at base.
func (c *clientChecker) Acked(p history.Partition, base record.Offset, b record.Batch) {
	c.checkObserved("acknowledged", p, base, c.acknowledgedID(p, base, b))
}

// acknowledgedID returns the id that an acknowledged batch must have in the log. The response to a duplicate may lack
// the log append time, because snapshots of producer state omit it. An idempotent batch without one may therefore
// be stored with any, but must be equal in all else.
func (c *clientChecker) acknowledgedID(p history.Partition, base record.Offset, b record.Batch) batchID {
	id, model := batchIDOf(b, base), c.partitions[c.logIDs[p]]
	if model == nil || b.ProducerID() == record.NoProducer || b.LogAppendTime() {
		return id
	}
	for _, era := range model.eras {
		if i, ok := findEntry(era.committed, base); ok && era.committed[i].id != id {
			stored := slices.Clone(b)
			stored.SetLogAppendTime(era.committed[i].maxTimestamp)
			if batchIDOf(stored, base) == era.committed[i].id {
				return era.committed[i].id
			}
		}
	}
	return id
}

// checkCommitted checks that a batch that a client observed is committed, in the current era or an
// earlier one. how is "served" or "acknowledged", for the message.
func (c *clientChecker) checkCommitted(how string, p history.Partition, base record.Offset, b batchID) {
	model := c.partitions[c.logIDs[p]]
	if model == nil {
		return // no node has reported the partition yet
	}
	for _, era := range model.eras[:len(model.eras)-1] {
		if i, ok := findEntry(era.committed, base); ok && era.committed[i].id == b {
			return // committed before an unclean election
		}
	}
	era := model.eras[len(model.eras)-1]
	i, ok := findEntry(era.committed, base)
	switch {
	case !ok:
		c.Violate("clients see only committed records", "%s: %s [%d, %d), but the committed offset is %d", p, how, base, b.next, era.highWatermark)
	case era.committed[i].id != b:
		c.Violate("one batch per offset", "%s offset %d: committed is %+v, %s %+v", p, base, era.committed[i].id, how, b)
	}
}

// checkObserved compares an observation of a batch with all others at its offset, and with the committed
// records. After an unclean election an offset may hold different batches over time, so only the second
// comparison is made.
func (c *clientChecker) checkObserved(how string, p history.Partition, base record.Offset, b batchID) {
	if observed := c.clientLog(p); !c.hadUncleanElection(p) {
		if old, ok := observed.batches[base]; ok && old != b {
			c.Violate("one batch per offset", "%s offset %d: was %+v, is now %s as %+v", p, base, old, how, b)
			return
		}
		observed.batches[base] = b
		observed.observedEnd = max(observed.observedEnd, b.next)
	}
	c.checkCommitted(how, p, base, b)
}

// Spoiled is called when a client has received bytes that are not a valid batch. That is a violation unless a disk
// fault explains it.
func (c *clientChecker) Spoiled(p history.Partition, offset record.Offset, problem string) {
	if !c.Exempt.Excuses(exempt.Partition(p), exempt.CorruptResponse) {
		c.Violate("only produced records are served", "%s at %d: %s", p, offset, problem)
	} else if strings.HasSuffix(problem, kafka.ErrWrongBatch.Error()) { // its CRC is valid
		c.Exempt.Skip(misledConsumer)
	}
}

// OutOfRange checks an OFFSET_OUT_OF_RANGE response, which makes a consumer lose its
// position. A node must never return it for an offset that clients have seen, however stale
// the node is, unless the offset may have been deleted.
func (c *clientChecker) OutOfRange(p history.Partition, offset record.Offset) {
	c.checkLostPosition(p, offset)
}

// Severed checks a response that tells a consumer that the log was truncated, which also
// makes it lose its position. Corruption excuses it, because no CRC covers a batch's leader
// epoch.
func (c *clientChecker) Severed(p history.Partition, offset record.Offset) {
	c.checkLostPosition(p, offset, exempt.CorruptResponse)
}

func (c *clientChecker) checkLostPosition(p history.Partition, offset record.Offset, exemptions ...exempt.Name) {
	knownEnd := c.Known(p)
	if offset <= knownEnd && offset >= c.deletableOffset(p) && !c.Exempt.Excuses(exempt.Partition(p), exemptions...) {
		c.Violate("an offset that was served is in range", "%s: %d is out of range, but clients saw offset %d and deleted only below %d",
			p, offset, knownEnd, c.deletableOffset(p))
	}
}

// Known returns the end of the records that clients have seen or had acknowledged.
func (c *clientChecker) Known(p history.Partition) record.Offset { return c.clientLog(p).observedEnd }

// Ends checks the end offset that a leader returned. knownEnd is the result of Known when the
// request was sent.
func (c *clientChecker) Ends(p history.Partition, knownEnd, end record.Offset) {
	if end < knownEnd && !c.Exempt.Excuses(exempt.Partition(p), exempt.ClockDrift) {
		c.Violate("no stale reads", "%s ends at %d, but clients already saw end offset %d", p, end, knownEnd)
	}
}

// Missed is called when a lookup by timestamp has returned a wrong result. That is a violation unless corruption
// or clock drift explains it.
func (c *clientChecker) Missed(p history.Partition, problem string) {
	if !c.Exempt.Excuses(exempt.Partition(p), exempt.ClockDrift, exempt.CorruptResponse) {
		c.Violate("timestamp lookups are correct", "%s: %s", p, problem)
	}
}

// Deleting is called before a client requests the deletion of the records below an offset. An offset of -1 means
// all committed records.
func (c *clientChecker) Deleting(p history.Partition, below record.Offset) {
	observed := c.clientLog(p)
	observed.deleteAllRequested = observed.deleteAllRequested || below < 0
	observed.deleteRequested = max(observed.deleteRequested, below)
	if cleanupLog := c.cleanup.Model(p); cleanupLog != nil {
		cleanupLog.Deletable = max(cleanupLog.Deletable, below)
	}
}

// confirmDeletion checks and records the log start offset in a DeleteRecords response.
func (c *clientChecker) confirmDeletion(p history.Partition, start record.Offset) {
	observed := c.clientLog(p)
	observed.confirmedStart = max(observed.confirmedStart, start)
	if deletable := c.deletableOffset(p); start > deletable {
		c.Violate("no unrequested deletion", "%s: log start is %d, but deletion was requested only below %d", p, start, deletable)
	}
}

func (c *clientChecker) confirmedStart(p history.Partition) record.Offset {
	return c.clientLog(p).confirmedStart
}

// Begins returns the highest log start offset acknowledged to a client. It returns 0 once clocks have drifted beyond
// the allowed bound, because reads may then be stale.
func (c *clientChecker) Begins(p history.Partition) record.Offset {
	if c.Exempt.Holds(exempt.Anywhere(), exempt.ClockDrift) {
		return 0
	}
	return c.clientLog(p).confirmedStart
}

// deletableOffset is the offset below which a client has requested deletion, or
// retention has expired the records.
func (c *clientChecker) deletableOffset(p history.Partition) record.Offset {
	if cleanupLog := c.cleanup.Model(p); cleanupLog != nil {
		return cleanupLog.Deletable
	}
	observed := c.clientLog(p)
	if model := c.partitions[c.logIDs[p]]; observed.deleteAllRequested && model != nil {
		return max(observed.deleteRequested, model.newestEra().highWatermark)
	}
	return observed.deleteRequested
}
