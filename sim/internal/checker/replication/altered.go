package replication

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file handles altered nodes: those whose files a fault has rolled back, truncated, removed or
// changed. Such a node may restart with any earlier or shorter log, which its replica models cannot
// predict. So the checker records every batch that was ever written to a partition (recordWritten). When the
// node recovers, it rebuilds each replica model from those batches (rebuildModel), and requires only that
// the log holds no others. Every invariant about leaders and committed records still applies.

// writtenBatch is a batch that was submitted to some replica. durable is set once a replica has completed the
// append or recovered the batch.
type writtenBatch struct {
	batchEntry
	durable bool
}

// FilesAltered records that a node's files were altered. The models of its replicas no longer describe
// the disk, and the replicas may lack committed records.
func (c *Checker) FilesAltered(nodeIndex int) {
	node := c.nodes[nodeIndex]
	node.altered = true
	c.Exempt.Grant(exempt.AlteredFiles, exempt.Node(node.id))
	node.dataLoss = lostUnreported
	c.Losses++
	// Forget the node's votes for itself. They may be gone from its disk, and no other node need have heard
	// of the candidacy, so the node cannot be blamed for voting again in that term.
	maps.DeleteFunc(c.votes, func(v quorum.Vote, candidate uint64) bool {
		return candidate == v.Voter && metadata.NodeID(v.Node()) == node.id
	})
	for _, replica := range node.replicas { //pawl:unordered entries are independent
		replica.modelInvalid, replica.mayLackCommitted = true, true
	}
}

// WasAltered reports whether FilesAltered was called for a node's present disk.
func (c *Checker) WasAltered(nodeIndex int) bool { return c.nodes[nodeIndex].altered }

// AllowSingleCopy records that a partition has min.insync.replicas=1 or allows unclean elections. The controller
// may then elect a restarted replica without comparing its log with the others, so the election of an
// altered replica may lose committed records.
func (c *Checker) AllowSingleCopy(p history.Partition) { c.singleCopyAllowed[p] = true }

// leaderIsAlteredOnlyCopy reports whether a partition that may have a single copy is led by a replica whose
// files were altered, and which may therefore lack committed records.
func (c *Checker) leaderIsAlteredOnlyCopy(name history.Partition, p *metadata.Partition) bool {
	if !c.singleCopyAllowed[name] || p.Leader == metadata.NoNode {
		return false
	}
	leader := c.nodes[p.Leader-1]
	return leader.replica(storage.LogID{Topic: p.Topic, Partition: p.Index}).mayLackCommitted
}

// checkTruncation checks that a follower that drops its records from the offset from on keeps all those
// between its own log start and high watermark. It knows that they are committed, so it must keep them even
// if its leader has lost them. The check is skipped while an earlier truncation is pending, and for a
// partition that may lose committed records through unclean elections or unsynced appends.
func (c *Checker) checkTruncation(node *nodeState, id storage.LogID, from record.Offset) {
	replica := node.replica(id)
	p := replica.name(id)
	dropsCommitted := max(from, replica.logStart) < replica.highWatermark
	mayLoseCommitted := c.uncleanAllowed[p] || c.unsyncedAllowed[p]
	if dropsCommitted && len(replica.truncations) == 0 && !mayLoseCommitted {
		c.Violate("a follower keeps what it knows to be committed", "%s on node %d: truncates to %d, below its high watermark %d",
			p, node.id, from, replica.highWatermark)
	}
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

// rebuildModel replaces the model of an altered replica by the log that recovery has found. It
// identifies each batch by its leader epoch and offset among those that were ever written, and
// recomputes the chain hashes (see batchEntry).
func (c *Checker) rebuildModel(node *nodeState, id storage.LogID, view storage.View) {
	model := c.partitionModel(id)
	replica := node.replica(id)
	start, end := view.Start(), view.End()
	epochs := view.Epochs()

	// Compare the log with the committed records of its era: the span of leader epochs between
	// two unclean elections.
	replica.era = 0
	if len(epochs) > 0 {
		replica.era = model.eraOf(epochs[len(epochs)-1].Epoch)
	}
	firstBase := start // the first batch may begin below the log start
	if e, ok := model.writtenBatchAt(start, start, epochs); ok && start < end {
		firstBase = e.base
	}
	committed := model.eras[replica.era].committed
	// An empty log has no epoch, so it belongs to the newest era.
	if start == end {
		replica.era = slices.Index(model.eras, model.newestEra())
		committed = model.newestEra().committed
	}

	// Build the new model. The records before the log's first batch are gone, so assume that they were
	// the committed ones, and continue their chain hash.
	rebuilt := logModel{
		start:            firstBase,
		origin:           start,
		chainBeforeFirst: chainAt(committed, 0, firstBase),
		compacted:        c.cleanupModel(id) != nil,
		rebuiltFromFiles: start > 0,
	}
	// If start is inside a batch, that batch is committed[i-1]. Keep the chain hash before it, which
	// logModel.add needs if the replica fetches that batch later.
	if i, _ := findEntry(committed, start); i > 1 {
		rebuilt.chainBeforeOrigin = committed[i-2].chain
	}
	for offset := start; offset < end; offset = rebuilt.end() {
		e, ok := model.writtenBatchAt(offset, start, epochs)
		if !ok {
			c.Violate("a recovered log holds only written batches", "%s on node %d: offset %d of [%d, %d), epochs %v",
				replica.name(id), node.id, offset, start, end, epochs)
			return
		}
		e.chain = e.chainAfter(rebuilt.chain())
		rebuilt.entries = append(rebuilt.entries, e)
	}
	rebuilt.start = start

	// Adopt the new model, and discard what was known about the old log.
	replica.log = rebuilt
	replica.modelInvalid = false
	replica.mayTruncateAgain = true // its high watermark may be lowered again; see enterEra
	replica.truncations = nil
	replica.deleting = false
	replica.maxHighWatermark, replica.logStart = 0, 0
	replica.hashedAt = -1 // the saved hash of its producer state is outdated
	// The replica may have lost the state of the producers that wrote below start (see
	// ProducerStateMayBeLost).
	if start > 0 {
		c.clientLog(replica.name(id)).replicaRebuilt = true
	}
}
