package replication

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// partitionModel is the cluster-wide model of a partition. There is one sequence of committed batches, and
// every state of every replica must agree with it. An unclean election forks it into a new era.
//
// Sources: the state checker of TigerBeetle's simulator; the invariants of Kafka's replication in
// Vanlightly's TLA+ specifications.
type partitionModel struct {
	eras           []*era // sorted by firstEpoch; never empty
	leaders        map[record.LeaderEpoch]metadata.NodeID
	chainHashes    map[batchKey]uint64       // chain hash of every batch that was ever durable on a replica
	syncedOn       map[batchKey]uint64       // for the same batches, a bit for each node id that has had it
	written        map[batchKey]writtenBatch // every batch that any replica has submitted to its disk
	producerHashes map[uint64]uint64         // hash of the producer state, by the log's chain hash plus its origin
	state          *metadata.Partition       // the latest that any node has applied
	everAssigned   []metadata.NodeID         // its present and former replicas
	createdAt      record.Timestamp          // by the earliest clock, if producer ids expire

	cleanupLog  *cleanup.Log  // see cleanupChecker.ModelOf
	compactedAt record.Offset // the greatest log end at which a compaction pass began

	appendTimes   []appendTime  // only if producer ids expire and there is no cleanupLog
	restoredReach record.Offset // the greatest Compaction.Reach that an append of a restore has set
}

// batchKey identifies a batch within a partition: a leader writes at most one at each
// offset.
type batchKey struct {
	epoch record.LeaderEpoch
	base  record.Offset
}

// batchID distinguishes a batch from every other.
type batchID struct {
	next     record.Offset
	producer record.ProducerID
	epoch    record.ProducerEpoch
	sequence record.Sequence
	crc      uint32 // without compression
	count    int32
	control  bool // a transaction marker
}

func (b batchID) String() string {
	switch {
	case b.control:
		return fmt.Sprintf("marker %08x of producer %d/%d", b.crc, b.producer, b.epoch)
	case b.producer >= 0:
		return fmt.Sprintf("batch %08x (count %d, end %d, producer %d/%d, sequence %d)", b.crc, b.count, b.next, b.producer, b.epoch, b.sequence)
	}
	return fmt.Sprintf("batch %08x (count %d, end %d)", b.crc, b.count, b.next)
}

// batchIDOf returns the id that b has when it is stored at base.
func batchIDOf(b record.Batch, base record.Offset) batchID {
	return batchID{
		next: base + record.Offset(b.LastOffsetDelta()) + 1, producer: b.ProducerID(), epoch: b.ProducerEpoch(),
		sequence: b.BaseSequence(), crc: cleanup.Checksum(b), count: b.Count(), control: b.Control(),
	}
}

// era is a range of a partition's leader epochs within which committed records are never
// lost. Each era but the first starts with the election of a leader that may lack committed
// records, and inherits only the prefix that this leader or the object store has.
type era struct {
	firstEpoch       record.LeaderEpoch // the epoch of that election
	electedLeader    metadata.NodeID    // the leader that it chose
	begun            bool               // a node has acted as leader in this era; always true of the first
	alternatives     []metadata.NodeID  // ISR and ELR members that could have been elected without loss
	replicas         []metadata.NodeID  // the partition's replicas before and after an unclean election; may repeat
	leaderWasAltered bool               // the election looked clean, but the leader's files were altered
	quorumLostTail   bool               // under quorum commit, a power cut had taken a member's tail, so the leader may merely have trailed
	// highWatermark is the highest that any replica has had in this era.
	highWatermark record.Offset
	committed     []batchEntry  // all batches below highWatermark, from the replica that first committed them
	epochCommits  []epochCommit // sorted by epoch
}

// epochCommit is the era's high watermark after its last advance in a leader epoch.
type epochCommit struct {
	epoch         record.LeaderEpoch
	highWatermark record.Offset
}

// recordHighWatermark attributes the current high watermark to an epoch.
func (e *era) recordHighWatermark(epoch record.LeaderEpoch) {
	i, ok := slices.BinarySearchFunc(e.epochCommits, epoch, func(r epochCommit, target record.LeaderEpoch) int {
		return int(r.epoch) - int(target)
	})
	if !ok {
		e.epochCommits = slices.Insert(e.epochCommits, i, epochCommit{epoch: epoch})
	}
	e.epochCommits[i].highWatermark = e.highWatermark
}

// committedBefore returns the highest offset committed in the epochs before epoch. A node
// that learns late of its own election need not have what later leaders committed.
func (e *era) committedBefore(epoch record.LeaderEpoch) (offset record.Offset) {
	for _, commit := range e.epochCommits {
		if commit.epoch < epoch {
			offset = max(offset, commit.highWatermark)
		}
	}
	return offset
}

// Replaces implements cleanup.History.
func (e *era) Replaces(epoch record.LeaderEpoch, offset record.Offset) bool {
	i := sort.Search(len(e.committed), func(i int) bool { return e.committed[i].id.next > offset })
	return i < len(e.committed) && e.committed[i].base <= offset && e.committed[i].epoch != epoch
}

// eraOf returns the index in eras of the era that contains a leader epoch.
func (t *partitionModel) eraOf(epoch record.LeaderEpoch) int {
	i := len(t.eras) - 1
	for i > 0 && t.eras[i].firstEpoch > epoch {
		i--
	}
	return i
}

// electedBetween reports whether a node's election started an era strictly between the indexes
// after and before. A node that applies its own election and its successor's in one step
// has still led alone in between, and may have committed records that no other node ever
// saw.
func (t *partitionModel) electedBetween(node metadata.NodeID, after, before int) bool {
	return after+1 < before && slices.ContainsFunc(t.eras[after+1:before], func(e *era) bool { return e.electedLeader == node })
}

// newestEra returns the latest era that has begun.
func (t *partitionModel) newestEra() *era {
	i := len(t.eras) - 1
	for !t.eras[i].begun {
		i--
	}
	return t.eras[i]
}

// mayRecopyRestored reports whether a follower has a reason to discard a restored log in epoch. A broker cannot tell
// restored gaps from compacted ones, so it copies the log again if it has an uncommitted tail to truncate and the gaps
// extend beyond its high watermark.
func (t *partitionModel) mayRecopyRestored(replica *replicaState, epoch record.LeaderEpoch) bool {
	era := t.eras[t.eraOf(epoch)]
	end := replica.log.end()
	return t.restoredReach > replica.last.highWatermark && (end > era.committedBefore(epoch) || !replica.hasCommitted(era, end))
}

// writtenBatch is a batch that was submitted to some replica. durable is set once a replica has completed the
// append or recovered the batch.
type writtenBatch struct {
	batchEntry
	durable bool
}

// recordWritten records batches by leader epoch and offset, so that rebuildModel can identify them. A
// batch that was only submitted does not replace a durable one.
func (t *partitionModel) recordWritten(entries []batchEntry, durable bool) {
	for _, e := range entries {
		key := batchKey{e.epoch, e.base}
		if durable || !t.written[key].durable {
			t.written[key] = writtenBatch{e, durable}
		}
	}
}

// writtenBatchAt returns the written batch that holds an offset of a recovered log. It takes the leader
// epoch from that log's epochs. The batch must begin at the offset, unless the offset is the log start.
func (t *partitionModel) writtenBatchAt(offset, logStart record.Offset, epochs []storage.EpochStart) (batchEntry, bool) {
	i, found := slices.BinarySearchFunc(epochs, offset, func(e storage.EpochStart, o record.Offset) int {
		return cmp.Compare(e.Start, o)
	})
	if !found {
		i = max(i-1, 0)
	}
	if i >= len(epochs) {
		return batchEntry{}, false
	}
	epoch := epochs[i].Epoch
	lowestBase := offset
	if offset == logStart { // the log start may be within a batch
		lowestBase = 0
	}
	// A leader reuses the offsets of an append that its disk has rejected, so several batches may hold the offset.
	// A durable one takes precedence.
	var match writtenBatch
	matched := false
	for base := offset; base >= lowestBase && !match.durable; base-- {
		w, ok := t.written[batchKey{epoch, base}]
		if ok && w.id.next > offset && (!matched || w.durable) {
			match, matched = w, true
		}
	}
	match.unsynced, match.visible = false, false
	return match.batchEntry, matched
}

// bytesFrom returns the most that a leader's log can hold from an offset on: the committed batches, and all that were
// written after them.
func (t *partitionModel) bytesFrom(offset record.Offset) (bytes int64) {
	era := t.newestEra() // the log as it has been since the last unclean election
	for _, e := range era.committed {
		if e.id.next > offset {
			bytes += e.bytes
		}
	}
	for key, w := range t.written { //pawl:unordered a sum
		if key.base >= era.highWatermark {
			bytes += w.bytes
		}
	}
	return bytes
}
