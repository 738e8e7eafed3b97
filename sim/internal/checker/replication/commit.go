package replication

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// commitChecker maintains the partition models. It checks that logs agree with each other and with the committed
// batches whenever a replica appends, truncates, advances its high watermark or becomes the leader.
type commitChecker struct {
	*clusterModel
	cleanup interface {
		ModelOf(id storage.LogID) *cleanup.Log
	}
	clients interface {
		confirmedStart(p history.Partition) record.Offset
		deletableOffset(p history.Partition) record.Offset
		noteRebuilt(p history.Partition)
		wasRebuilt(p history.Partition) bool
	}
	remote interface {
		LogStart(nodeIndex int, id storage.LogID) record.Offset
		remoteEnd(id storage.LogID) record.Offset
		uploadedEnd(id storage.LogID) record.Offset
	}
}

// checkLogMatching checks the log matching property for a replica's entries from index first on: two
// logs with a batch of the same leader epoch at the same offset are identical up to it.
func (c *commitChecker) checkLogMatching(replica *replicaState, first int) {
	model := c.partitionModel(replica.id)
	entries := replica.log.entries[min(first, len(replica.log.entries)):]
	const durable = true // these batches have been written or recovered
	model.recordWritten(entries, durable)
	for _, e := range entries {
		key := batchKey{e.epoch, e.base}
		if chain, ok := model.chainHashes[key]; ok && chain != e.chain && replica.node.modelsAreCurrent() {
			c.Violate("logs match", "%s on node %d: the log up to offset %d of epoch %d differs from another replica's",
				replica.name(), replica.node.id, e.base, e.epoch)
		}
		model.chainHashes[key] = e.chain
		model.syncedOn[key] |= 1 << replica.node.id
	}
}

// checkProducerState checks that replicas with the same log have the same producer state. hash is the hash
// of this replica's producer state at the offset end. A replica knows no producer from before its origin,
// the offset at which its log was last empty, so only replicas with the same origin are compared.
func (c *commitChecker) checkProducerState(replica *replicaState, end record.Offset, hash uint64) {
	modelIsBehind := len(replica.pending.truncations) > 0 || replica.log.end() != end
	if modelIsBehind || end == 0 || replica.log.rebuiltFromFiles {
		return
	}
	model := c.partitionModel(replica.id)
	key := replica.log.chain() + uint64(replica.log.origin)
	if replica.log.earlierProducers == producersReceived {
		// This replica of a tiered partition was given the state from before its origin, so it counts as having origin 0.
		// If any replica was rebuilt, the origin of the state that this one has received is unknown.
		if c.clients.wasRebuilt(replica.name()) || end < replica.log.producersCompleteAt {
			return
		}
		key = replica.log.chain()
	}
	if replica.log.compacted && end < model.compactedAt {
		return // compaction preserves the producer state only as of the log end at which it ran
	}
	if other, ok := model.producerHashes[key]; ok && other != hash && !c.excusesExpiry(replica.id, replica.name()) {
		c.Violate("replicas agree on producers", "%s on node %d at %d: %#x, was %#x elsewhere or before",
			replica.name(), replica.node.id, end, hash, other)
	}
	model.producerHashes[key] = hash
}

// observeHighWatermark records a replica's high watermark and, if it has advanced, checks the records
// below it. Unless sameEpoch is set, it may have advanced in the previous leader epoch. An advance is
// left for a later call while a truncation is pending, because the model still has the old log.
func (c *commitChecker) observeHighWatermark(replica *replicaState, status *partition.Summary, sameEpoch bool) {
	// A node may apply its own unclean election and that of its successor in one step. The checker then
	// never saw it lead, and has no committed batches for that era. The high watermark may come from that
	// era, so it is recorded without a check.
	model := c.partitionModel(status.Log)
	if !sameEpoch && model.electedBetween(replica.node.id, replica.commit.era, model.eraOf(replica.last.epoch)) {
		assert.Reached("checker: unclean leader replaced before it was seen to lead")
		replica.last.highWatermark = status.HighWatermark
		return
	}
	switch {
	case status.HighWatermark <= replica.last.highWatermark:
	case status.Corruption != nil && model.electedBetween(replica.node.id, replica.commit.era, model.eraOf(status.LeaderEpoch)+1):
		// An offline log has won an unclean election. It serves nothing, and its era begins only if it comes online.
	case len(replica.pending.truncations) > 0:
		if j, ok := replica.pending.truncations[0].job.(job.Truncate); ok {
			c.checkTruncation(replica, j.End, status.HighWatermark)
		}
	default:
		if status.HighWatermark > replica.commit.maxHighWatermark && sameEpoch { // it came from the leader of this epoch
			const mayTruncateAgain = false
			replica.enterEra(model, replica.last.epoch, replica.log.end(), mayTruncateAgain)
		}
		replica.last.highWatermark = status.HighWatermark
		replica.commit.maxHighWatermark = max(replica.commit.maxHighWatermark, status.HighWatermark)
		c.advanceCommitted(replica)
	}
}

// advanceCommitted checks a replica whose high watermark has advanced. Its log must agree with the
// committed records, and extends them if it is ahead.
func (c *commitChecker) advanceCommitted(replica *replicaState) {
	id, p := replica.id, replica.name()
	era := c.partitionModel(id).eras[replica.commit.era]
	highWatermark := replica.last.highWatermark
	commonEnd := min(highWatermark, era.highWatermark)
	if !replica.hasCommitted(era, commonEnd) {
		c.Violate("replicas agree on committed records", "%s on node %d: the log differs from the committed records below %d",
			p, replica.node.id, commonEnd)
		return
	}
	if highWatermark >= era.highWatermark {
		// The replica has all committed records, so any earlier loss is made up.
		replica.loss.tailLost, replica.loss.tailUnknown, replica.loss.mayLackCommitted = false, false, false
	}
	if highWatermark <= era.highWatermark {
		return
	}

	// No replica has had so high a watermark before, so this one's batches up to it become the era's
	// committed batches. They must all be in its replica model, which holds only completed appends.
	i, ok := findEntry(replica.log.entries, era.highWatermark)
	for ; ok && i < len(replica.log.entries) && replica.log.entries[i].id.next <= highWatermark; i++ {
		e := replica.log.entries[i]
		era.committed = append(era.committed, e)
		if cleanupLog := c.cleanup.ModelOf(id); cleanupLog != nil {
			b := cleanupLog.Commit(e.epoch, e.base)
			if b != nil && c.Host.Replicated != nil {
				c.Host.Replicated(p, b)
			}
		}
	}
	era.highWatermark = highWatermark
	era.recordHighWatermark(replica.last.epoch)
	if !ok || len(era.committed) == 0 || era.committed[len(era.committed)-1].id.next != highWatermark {
		c.Violate("committed records are durable", "%s on node %d: high watermark %d exceeds the synced offset %d",
			p, replica.node.id, highWatermark, replica.log.end())
		return
	}
	c.checkElectable(id, p)
	c.checkWriteQuorum(replica, era.committed[len(era.committed)-1])
}

// checkNewLeader checks a node that becomes leader: it must be the only leader of its epoch, and
// have every record committed in earlier epochs.
func (c *commitChecker) checkNewLeader(replica *replicaState) {
	node, p := replica.node, replica.name()
	model := c.partitionModel(replica.id)
	if other, ok := model.leaders[replica.last.epoch]; ok && other != node.id {
		c.Violate("one leader per epoch", "%s: node %d leads epoch %d, as node %d did", p, node.id, replica.last.epoch, other)
	}
	model.leaders[replica.last.epoch] = node.id
	eraIndex := model.eraOf(replica.last.epoch)
	if !model.eras[eraIndex].begun {
		c.beginEra(model, eraIndex, replica, p)
	}
	const mayTruncateAgain = false
	replica.enterEra(model, replica.last.epoch, replica.log.end(), mayTruncateAgain)
	committed := model.eras[eraIndex].committedBefore(replica.last.epoch)
	if !replica.hasCommitted(model.eras[eraIndex], committed) {
		c.Violate("leaders have all committed records", "%s: node %d leads epoch %d with log end %d, below the committed offset %d",
			p, node.id, replica.last.epoch, replica.log.end(), committed)
	}
}

// checkElectable checks that every ISR and ELR member has all committed records. Under quorum commit, as many as the
// leader has declared may lack some, but not the last leader.
func (c *commitChecker) checkElectable(id storage.LogID, p history.Partition) {
	if c.isSingleNode() {
		return
	}
	part, ok := c.meta.Newest().Partition(id.Topic, id.Partition)
	if !ok {
		return
	}
	model := c.partitionModel(id)
	era := model.eras[model.eraOf(part.LeaderEpoch)]
	if era.highWatermark == 0 || !era.begun {
		return
	}
	c.checkElectableStarts(id, p, part)
	behind := int16(0)
	for _, member := range slices.Concat(part.ISR, part.ELR) {
		node := c.nodes[member-1]
		if !c.mustBeComplete(node, part) {
			continue
		}
		replica := node.replica(id)
		if node.tailLost && replica.loss.tailLost {
			continue // a power cut took the unsynced tail, and the controller does not know of the restart yet
		}
		if replica.loss.tailLost && part.Quorum.LostUnsynced && slices.Contains(part.Restarted, member) {
			continue // it stays only for the comparison of logs, whose outcome beginEra checks
		}
		if replica.hasCommitted(era, era.highWatermark) {
			continue
		}
		if behind++; behind > part.Quorum.MaxBehind || member == part.Quorum.Leader {
			c.Violate("ISR and ELR have all committed records", "%s: node %d is electable with log end %d, below the committed offset %d; %v",
				p, member, replica.log.end(), era.highWatermark, part)
		}
	}
}

// mustBeComplete reports whether an electable member's model must have all that is committed. The controller must not
// elect an altered node of whose restart it knows, which checkNewLeader verifies.
func (c *commitChecker) mustBeComplete(node *nodeState, p *metadata.Partition) bool {
	return node.dataLoss == noUnreportedLoss && !(node.altered && slices.Contains(p.Restarted, node.id)) && c.modelApplies(node, p)
}

// checkElectableStarts checks that every ISR and ELR member has applied the acknowledged
// deletions.
func (c *commitChecker) checkElectableStarts(id storage.LogID, p history.Partition, part *metadata.Partition) {
	start := c.clients.confirmedStart(p)
	if start == 0 {
		return
	}
	for _, member := range slices.Concat(part.ISR, part.ELR) {
		node := c.nodes[member-1]
		skip := !c.mustBeComplete(node, part) || node.replica(id).process.corrupt
		// A follower that restarts its log within a batch must take all of that batch. Under quorum commit it may be
		// electable meanwhile, but loses the comparison of logs while it has no other batch.
		if log := &node.replica(id).log; log.startLowered && len(log.entries) <= 1 {
			skip = skip || part.Quorum.MaxBehind > 0 && member != part.Leader && member != part.Quorum.Leader
		}
		if actual := c.remote.LogStart(node.index(), id); !skip && actual < start {
			c.Violate("deleted records stay deleted", "%s: node %d is electable with log start %d, but clients saw log start %d; %v",
				p, member, actual, start, part)
		}
	}
}
