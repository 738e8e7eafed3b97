package replication

import (
	"fmt"
	"iter"
	"slices"
	"sort"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file checks the invariants that span nodes, in three parts:
//
//   - Logs must agree with each other and with the committed records. These checks run when a replica
//     appends, truncates, advances its high watermark or becomes the leader.
//   - The metadata must be the same on all nodes, and each partition's leader, ISR and ELR must be valid.
//     CheckImage runs these checks.
//   - After the faults have ended, the nodes must converge. DescribeDivergence says what still differs.
//
// The checks compare replica models. A replica's model (replica.log) lists the batches that its disk must hold,
// according to the jobs that wrote it. Each batch has a chain hash, which covers that batch and all before it, so two
// logs with the same chain hash at an offset are equal up to there.
//
// Two kinds of fault exempt a node from some checks. After an unreported data loss, one that the controller does not
// know of yet, its models may be outdated. After the simulator has altered its files, its models are rebuilt from those
// files, and may lack committed records.

// partitionModel is the cluster-wide model of a partition. There is one sequence of committed batches, and
// every state of every replica must agree with it. Only an unclean election can fork that sequence. It
// starts a new era, which has committed batches and a high watermark of its own.
//
// Sources: the state checker of TigerBeetle's simulator; the invariants of Kafka's replication in
// Vanlightly's TLA+ specifications.
type partitionModel struct {
	eras           []*era // sorted by firstEpoch; never empty
	leaders        map[record.LeaderEpoch]metadata.NodeID
	chainHashes    map[batchKey]uint64       // chain hash of every batch that was ever durable on a replica
	written        map[batchKey]writtenBatch // every batch that any replica has submitted to its disk
	producerHashes map[uint64]uint64         // hash of the producer state, by the log's chain hash plus its origin
	groupReplays   groupReplays              // used only for __consumer_offsets
	state          *metadata.Partition       // the latest that any node has applied

	cleanupLog  *cleanup.Log  // see Checker.cleanupModel
	compactedAt record.Offset // the greatest log end at which a compaction pass began

	restoredReach record.Offset // the greatest Compaction.Reach that an append of a restore has set
}

// batchKey identifies a batch within a partition: a leader writes at most one at each
// offset.
type batchKey struct {
	epoch record.LeaderEpoch
	base  record.Offset
}

func (c *Checker) partitionModel(id storage.LogID) *partitionModel {
	model := c.partitions[id]
	if model == nil {
		model = &partitionModel{
			eras:           []*era{{begun: true}},
			leaders:        map[record.LeaderEpoch]metadata.NodeID{},
			chainHashes:    map[batchKey]uint64{},
			written:        map[batchKey]writtenBatch{},
			producerHashes: map[uint64]uint64{},
		}
		model.groupReplays.stateHashes = map[uint64]uint64{}
		c.partitions[id] = model
	}
	return model
}

// checkLogMatching checks the log matching property for a replica's entries from index first on: two
// logs with a batch of the same leader epoch at the same offset are identical up to it.
func (c *Checker) checkLogMatching(node *nodeState, id storage.LogID, replica *replicaState, first int) {
	model := c.partitionModel(id)
	entries := replica.log.entries[min(first, len(replica.log.entries)):]
	const durable = true // these batches have been written or recovered
	model.recordWritten(entries, durable)
	for _, e := range entries {
		key := batchKey{e.epoch, e.base}
		if chain, ok := model.chainHashes[key]; ok && chain != e.chain && node.modelsAreCurrent() {
			c.Violate("logs match", "%s on node %d: the log up to offset %d of epoch %d differs from another replica's",
				replica.name(id), node.id, e.base, e.epoch)
		}
		model.chainHashes[key] = e.chain
	}
}

// checkProducerState checks that replicas with the same log have the same producer state. hash is the hash
// of this replica's producer state at the offset end. A replica knows no producer from before its origin,
// the offset at which its log was last empty, so only replicas with the same origin are compared.
func (c *Checker) checkProducerState(node *nodeState, replica *replicaState, id storage.LogID, end record.Offset, hash uint64) {
	// Skip a log that is empty or that the model does not describe at this moment. The states are also
	// not comparable if the model was rebuilt from altered files.
	modelIsBehind := len(replica.truncations) > 0 || replica.log.end() != end
	if modelIsBehind || end == 0 || replica.log.rebuiltFromFiles {
		return
	}
	model := c.partitionModel(id)
	key := replica.log.chain() + uint64(replica.log.origin)
	if replica.log.earlierProducers == producersReceived {
		// This replica of a tiered partition was given the state from before its origin, so it counts as having origin 0.
		// If any replica was rebuilt, the origin of the state that this one has received is unknown.
		if c.clientLog(replica.name(id)).replicaRebuilt || end < replica.log.producersCompleteAt {
			return
		}
		key = replica.log.chain()
	}
	if replica.log.compacted && end < model.compactedAt {
		return // compaction preserves the producer state only as of the log end at which it ran
	}
	if other, ok := model.producerHashes[key]; ok && other != hash && !c.Exempt.Excuses(node.scope(id), exempt.ProducerExpiry) {
		c.Violate("replicas agree on producers", "%s on node %d at %d: %#x, was %#x elsewhere or before", replica.name(id), node.id, end, hash, other)
	}
	model.producerHashes[key] = hash
}

// advanceCommitted checks a replica whose high watermark has advanced. Its log must agree with the
// committed records, and extends them if it is ahead.
func (c *Checker) advanceCommitted(node *nodeState, replica *replicaState, id storage.LogID, p history.Partition) {
	era := c.partitionModel(id).eras[replica.era]
	highWatermark := replica.highWatermark
	commonEnd := min(highWatermark, era.highWatermark)
	if !replica.hasCommitted(era, commonEnd) {
		c.Violate("replicas agree on committed records", "%s on node %d: the log differs from the committed records below %d", p, node.id, commonEnd)
		return
	}
	if highWatermark >= era.highWatermark {
		// The replica has all committed records, so any earlier loss is made up.
		replica.tailLost, replica.mayLackCommitted = false, false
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
		if cleanupLog := c.cleanupModel(id); cleanupLog != nil {
			b := cleanupLog.Commit(e.epoch, e.base)
			if b != nil && c.Host.Replicated != nil {
				c.Host.Replicated(p, b)
			}
		}
	}
	era.highWatermark = highWatermark
	era.recordHighWatermark(replica.epoch)
	if !ok || len(era.committed) == 0 || era.committed[len(era.committed)-1].id.next != highWatermark {
		c.Violate("committed records are durable", "%s on node %d: high watermark %d exceeds the synced offset %d",
			p, node.id, highWatermark, replica.log.end())
		return
	}
	c.checkElectable(id, p)
}

// checkNewLeader checks a node that becomes leader: it must be the only leader of its epoch, and
// have every record committed in earlier epochs.
func (c *Checker) checkNewLeader(node *nodeState, replica *replicaState, id storage.LogID, p history.Partition) {
	model := c.partitionModel(id)
	if other, ok := model.leaders[replica.epoch]; ok && other != node.id {
		c.Violate("one leader per epoch", "%s: node %d leads epoch %d, as node %d did", p, node.id, replica.epoch, other)
	}
	model.leaders[replica.epoch] = node.id
	eraIndex := model.eraOf(replica.epoch)
	if !model.eras[eraIndex].begun {
		c.beginEra(model, eraIndex, replica, p)
	}
	// From now on, compare the replica with the committed batches of the era in which it leads.
	const mayTruncateAgain = false
	replica.enterEra(model, replica.epoch, replica.log.end(), mayTruncateAgain)
	committed := model.eras[eraIndex].committedBefore(replica.epoch)
	if !replica.hasCommitted(model.eras[eraIndex], committed) {
		c.Violate("leaders have all committed records", "%s: node %d leads epoch %d with log end %d, below the committed offset %d",
			p, node.id, replica.epoch, replica.log.end(), committed)
	}
}

// hasCommitted reports whether a replica has all of an era's committed records below an offset, except
// those it has deleted. The offset may be inside a batch, if it is a high watermark that came from a log
// start offset. It is then rounded down, because chain hashes exist only between batches.
func (l *replicaState) hasCommitted(e *era, offset record.Offset) bool {
	i := sort.Search(len(e.committed), func(i int) bool { return e.committed[i].id.next >= offset })
	if i < len(e.committed) && e.committed[i].id.next > offset {
		offset = e.committed[i].base
	}
	offset = max(offset, l.log.firstBatchOffset())
	return chainAt(l.log.entries, l.log.chainBeforeFirst, offset) == chainAt(e.committed, 0, offset)
}

// checkElectable checks that every ISR and ELR member has all committed records.
func (c *Checker) checkElectable(id storage.LogID, p history.Partition) {
	if c.isSingleNode() {
		return
	}
	part, ok := c.newestImage.Partition(id.Topic, id.Partition)
	if !ok {
		return
	}
	model := c.partitionModel(id)
	era := model.eras[model.eraOf(part.LeaderEpoch)]
	if era.highWatermark == 0 || !era.begun {
		return
	}
	c.checkElectableStarts(id, p)
	for _, member := range slices.Concat(part.ISR, part.ELR) {
		node := c.nodes[member-1]
		if node.altered && slices.Contains(part.Restarted, member) {
			continue // the controller knows of its restart and must not elect it, which checkNewLeader verifies
		}
		if node.dataLoss != noUnreportedLoss {
			continue // it has an unreported data loss
		}
		if !c.modelApplies(node, part) {
			continue // its replica model describes a log in another directory than the assigned one
		}
		replica := node.replica(id)
		if node.tailLost && replica.tailLost {
			continue // a power cut took the unsynced tail, and the controller does not know of the restart yet
		}
		if !replica.hasCommitted(era, era.highWatermark) {
			c.Violate("ISR and ELR have all committed records", "%s: node %d is electable with log end %d, below the committed offset %d; %v",
				p, member, replica.log.end(), era.highWatermark, part)
		}
	}
}

// applyTruncation checks a follower's truncation to the offset end in a leader epoch, and applies it to the
// replica model.
//
// The follower must keep everything that was committed before that epoch, because its leader has all of
// that. It may drop records that were committed since. A later leader may have committed them, or this
// leader may have been still writing them when it told the follower to truncate. In either case the
// follower must be outside the ISR, which checkElectable verifies.
func (c *Checker) applyTruncation(node *nodeState, id storage.LogID, end record.Offset, epoch record.LeaderEpoch) {
	replica := node.replica(id)
	const mayTruncateAgain = true // a follower may need several truncations to find where its log diverges
	replica.enterEra(c.partitionModel(id), epoch, end, mayTruncateAgain)
	c.checkDroppedTail(node, id, end, epoch)
	replica.log.truncate(end)
	// The saved hash of the producer state is for an offset that no longer exists.
	if replica.hashedAt > end {
		replica.hashedAt = -1
	}
	c.checkElectable(id, replica.name(id))
}

// checkDroppedTail checks that the records that a replica drops from end on were not committed
// before epoch.
func (c *Checker) checkDroppedTail(node *nodeState, id storage.LogID, end record.Offset, epoch record.LeaderEpoch) {
	replica := node.replica(id)
	model := c.partitionModel(id)
	era := model.eras[model.eraOf(epoch)]
	committed := era.committedBefore(epoch)
	for _, e := range replica.log.entries {
		if e.id.next <= end || e.id.next > committed {
			continue
		}
		// Dropping a batch is wrong only if it is the committed one, and not a divergent one at the same
		// offset. Even that is allowed if the log is corrupt, or if the replica model may be outdated.
		i, ok := findEntry(era.committed, e.base)
		isCommitted := ok && era.committed[i].chain == e.chain
		if isCommitted && node.modelsAreCurrent() && !replica.corrupt {
			c.Violate("committed records are not truncated", "%s on node %d: truncated to %d in epoch %d, below the committed offset %d",
				replica.name(id), node.id, end, epoch, committed)
			break
		}
	}
}

// mayRecopyRestored reports whether a follower has a reason to discard a restored log in epoch. A broker cannot tell
// restored gaps from compacted ones, so it copies the log again if it has an uncommitted tail to truncate and the gaps
// extend beyond its high watermark.
func (t *partitionModel) mayRecopyRestored(replica *replicaState, epoch record.LeaderEpoch) bool {
	era := t.eras[t.eraOf(epoch)]
	end := replica.log.end()
	return t.restoredReach > replica.highWatermark && (end > era.committedBefore(epoch) || !replica.hasCommitted(era, end))
}

// Newest returns the newest metadata image that any node has had.
func (c *Checker) Newest() metadata.Image { return c.newestImage }

// CheckImage checks a node's metadata image, and reports whether its offset has changed since the last call.
// If no node has had so new an image, it also checks the changes since the previous newest one.
func (c *Checker) CheckImage(nodeIndex int, image metadata.Image) (advanced bool) {
	node := c.nodes[nodeIndex]
	offset := image.Offset()
	switch {
	case offset == node.imageOffset:
		return false
	case offset < node.imageOffset:
		c.Violate("metadata offset is monotonic", "node %d: from offset %d to %d", node.id, node.imageOffset, offset)
	}
	node.imageOffset = offset

	// Nodes at the same offset must have the same image. Offsets up to lostQuorumOffset are exempt, because a
	// quorum that was recovered after its loss may use them again (see QuorumLost).
	if hash, ok := c.imageHashes[offset]; ok && hash != image.Hash() && offset > c.lostQuorumOffset {
		c.Violate("nodes agree on metadata", "node %d at offset %d: %#x, another has %#x", node.id, offset, image.Hash(), hash)
	}
	c.imageHashes[offset] = image.Hash()
	if offset <= c.newestImage.Offset() {
		return true
	}

	previous := c.newestImage
	c.newestImage = image
	c.checkFencing(previous, image)
	for name, p := range c.partitionsToCheck(image) {
		old, existed := previous.Partition(p.Topic, p.Index)
		if existed && old == p {
			continue // images share unchanged partitions
		}
		if c.Say != nil { // trace the change
			c.Say(fmt.Sprintf("%s at %d: %v", name, image.Offset(), p))
		}
		c.checkPartitionState(image, name, p)
		if existed {
			c.checkTransition(name, old, p)
			c.checkISRShrink(name, old, p)
		}
	}
	if !c.isSingleNode() {
		for name, p := range c.partitionsToCheck(image) {
			c.checkElectable(storage.LogID{Topic: p.Topic, Partition: p.Index}, name)
		}
	}
	c.changedPartitions = c.changedPartitions[:0]
	return true
}

// partitionsToCheck returns all partitions of the newest image or, if the checker is
// incremental, those that have changed.
func (c *Checker) partitionsToCheck(image metadata.Image) iter.Seq2[history.Partition, *metadata.Partition] {
	return func(yield func(history.Partition, *metadata.Partition) bool) {
		if c.Incremental {
			for _, id := range c.changedPartitions {
				topic, _ := image.TopicByID(id.Topic)
				if p, ok := image.Partition(id.Topic, id.Partition); ok && !yield(history.Partition{Topic: topic.OriginalName(), Index: p.Index}, p) {
					return
				}
			}
			return
		}
		for topic := range image.AllTopics() {
			for p := range image.Partitions(topic.ID) {
				if !yield(history.Partition{Topic: topic.OriginalName(), Index: p.Index}, p) {
					return
				}
			}
		}
	}
}

// checkFencing checks that no broker was fenced although the controller received its heartbeats in time.
// It looks at brokers that were active in the previous image and are fenced in the new one, and exempts
// those that have registered again or are shutting down.
func (c *Checker) checkFencing(previous, image metadata.Image) {
	for b := range image.Brokers() {
		old, ok := previous.Broker(b.Node)
		if !ok || !b.Fenced || !old.Active() || old.Epoch != b.Epoch || b.InShutdown {
			continue
		}
		heartbeatsArrived := c.Heard != nil && c.Heard(b.Node)
		if heartbeatsArrived {
			c.Violate("live brokers are not fenced", "node %d at offset %d", b.Node, image.Offset())
		}
	}
}

// Leading records that a node is the Raft leader in a term, and checks that it is the only
// one.
func (c *Checker) Leading(nodeIndex int, term quorum.Term) {
	id := c.nodes[nodeIndex].id
	if other, ok := c.raftLeaders[term]; ok && other != id && term > c.lostQuorumTerm {
		c.Violate("one controller per term", "nodes %d and %d in term %d", other, id, term)
	}
	c.raftLeaders[term] = id
}

// Voted checks that a voter votes for one candidate per term. Across a restart, only its
// persisted vote ensures that.
func (c *Checker) Voted(v quorum.Vote) {
	ballot := quorum.Vote{Voter: v.Voter, Term: v.Term}
	if other, ok := c.votes[ballot]; ok && other != v.Candidate && v.Term > c.lostQuorumTerm {
		c.Violate("one vote per term", "%x votes for %x in term %d, after %x", v.Voter, v.Candidate, v.Term, other)
	}
	c.votes[ballot] = v.Candidate
}

// checkPartitionState checks the invariants of a partition's leader, ISR and ELR in an
// image.
func (c *Checker) checkPartitionState(image metadata.Image, name history.Partition, p *metadata.Partition) {
	memberOf := func(list []metadata.NodeID) func(metadata.NodeID) bool {
		return func(id metadata.NodeID) bool { return slices.Contains(list, id) }
	}
	notMemberOf := func(list []metadata.NodeID) func(metadata.NodeID) bool {
		return func(id metadata.NodeID) bool { return !slices.Contains(list, id) }
	}
	switch {
	case slices.ContainsFunc(p.ISR, notMemberOf(p.Replicas)), slices.ContainsFunc(p.ELR, notMemberOf(p.Replicas)):
		c.Violate("ISR members are replicas", "%s: %v", name, p)
	case slices.ContainsFunc(p.ISR, memberOf(p.ELR)):
		c.Violate("ISR and ELR are disjoint", "%s: %v", name, p)
	case p.Leader != metadata.NoNode && !slices.Contains(p.ISR, p.Leader):
		c.Violate("leaders are in sync", "%s: %v", name, p)
	case len(p.ISR) >= image.EffectiveMinISR(p) && len(p.ELR) > 0:
		c.Violate("ELR is empty at min ISR", "%s: %v, want %d in sync", name, p, image.EffectiveMinISR(p))
	}
	if slices.ContainsFunc(p.ISR, func(id metadata.NodeID) bool { return image.Offline(id, p) }) {
		c.Violate("ISR members are not offline", "%s: %v", name, p)
	}
	if c.isSingleNode() {
		return
	}
	for _, id := range p.ISR {
		if b, ok := image.Broker(id); !ok || b.Fenced {
			c.Violate("ISR members are not fenced", "%s: node %d; %v", name, id, p)
		}
	}
}

// checkTransition checks the change between two states of a partition.
func (c *Checker) checkTransition(name history.Partition, old, p *metadata.Partition) {
	switch {
	case p.LeaderEpoch < old.LeaderEpoch || p.Epoch < old.Epoch:
		c.Violate("partition epochs are monotonic", "%s: from %v to %v", name, old, p)
	case p.LeaderEpoch == old.LeaderEpoch && p.Leader != old.Leader:
		c.Violate("a leader change bumps the epoch", "%s: from %v to %v", name, old, p)
	}
	// Two checks of reassignments follow. A node may apply several changes at once, of which only the last
	// is seen here, so both apply only if the partition epochs are consecutive.
	//
	// First, a new replica must be in Adding or in the ISR.
	for _, id := range p.Replicas {
		isNew := p.Epoch == old.Epoch+1 && !slices.Contains(old.Replicas, id)
		if isNew && !slices.Contains(p.Adding, id) && !slices.Contains(p.ISR, id) {
			c.Violate("a new replica is being added or in the ISR", "%s: from %v to %v", name, old, p)
		}
	}
	// Second, a reassignment may complete only when all its target replicas are in the ISR.
	if completesReassignment(old, p) && !slices.Equal(slices.Sorted(slices.Values(p.Replicas)), slices.Sorted(slices.Values(p.ISR))) {
		c.Violate("reassignment waits for all target replicas", "%s: from %v to %v", name, old, p)
	}
}

// completesReassignment reports whether old has a reassignment in progress, and next directly follows it and
// shows the reassignment as completed rather than cancelled: nothing is in progress, the added replicas are
// present, and the removed ones are gone.
func completesReassignment(old, next *metadata.Partition) bool {
	if next.Epoch != old.Epoch+1 || len(next.Adding) > 0 || len(next.Removing) > 0 {
		return false
	}
	wasInProgress := false
	for _, id := range slices.Concat(old.Adding, old.Removing) {
		adding := slices.Contains(old.Adding, id)
		if adding && slices.Contains(old.Removing, id) {
			continue // it belongs to an abandoned reassignment
		}
		wasInProgress = true
		if adding != slices.Contains(next.Replicas, id) {
			return false
		}
	}
	return wasInProgress
}

// checkISRShrink checks that no active replica leaves the ISR while there are no faults. That
// would mean that its replication has stalled. Leader changes are exempt, and so are corruption and
// read errors on the leader or that replica, which they may notice at any later time.
func (c *Checker) checkISRShrink(name history.Partition, old, p *metadata.Partition) {
	// Peace reports whether the last fault was so long ago that every replica must have caught up.
	if p.LeaderEpoch != old.LeaderEpoch || c.Peace == nil || !c.Peace() {
		return
	}
	for _, id := range old.ISR {
		b, ok := c.newestImage.Broker(id)
		leftISR := slices.Contains(p.Replicas, id) && !slices.Contains(p.ISR, id)
		if ok && b.Active() && leftISR && !c.excusesFaultyDisk(id) && !c.excusesFaultyDisk(p.Leader) {
			c.Violate("healthy replicas stay in the ISR", "%s: node %d was removed, from %v to %v", name, id, old, p)
		}
	}
}

// lostWhileEmpty reports whether a partition lost its whole ISR and ELR before anything was
// committed: it was created while its other replicas were fenced, and then a disk was
// replaced. An operator must delete the topic or force an unclean election.
func (c *Checker) lostWhileEmpty(p *metadata.Partition) bool {
	isOnline := func(id metadata.NodeID) bool { return !c.newestImage.Offline(id, p) }
	// Losses counts the times that any node has lost durable data.
	if c.Losses == 0 || len(p.ISR) > 0 || slices.ContainsFunc(p.ELR, isOnline) {
		return false
	}
	return c.partitionModel(storage.LogID{Topic: p.Topic, Partition: p.Index}).newestEra().highWatermark == 0
}

// DescribeDivergence describes a way in which the nodes have not converged, or returns "". Converged
// nodes have the same metadata, and every partition has a leader and a full ISR whose logs
// end at the committed offset.
func (c *Checker) DescribeDivergence() string {
	for _, node := range c.nodes {
		if node.imageOffset != c.newestImage.Offset() {
			return fmt.Sprintf("node %d has metadata to %d, another to %d", node.id, node.imageOffset, c.newestImage.Offset())
		}
	}
	for topic := range c.newestImage.AllTopics() {
		for p := range c.newestImage.Partitions(topic.ID) {
			name := history.Partition{Topic: topic.OriginalName(), Index: p.Index}
			if c.lostWhileEmpty(p) {
				continue
			}
			if divergence := c.partitionDivergence(name, storage.LogID{Topic: topic.ID, Partition: p.Index}, p); divergence != "" {
				return divergence
			}
		}
	}
	return ""
}

// partitionDivergence is DescribeDivergence for one partition.
func (c *Checker) partitionDivergence(name history.Partition, id storage.LogID, p *metadata.Partition) string {
	if p.Leader == metadata.NoNode || len(p.ISR) != len(p.Replicas) || len(p.Adding) > 0 {
		return fmt.Sprintf("%s: %v", name, p)
	}
	model := c.partitionModel(id)
	currentEra := model.eras[model.eraOf(p.LeaderEpoch)]
	for _, replicaID := range p.Replicas {
		if !c.startCaughtUp(id, p.Leader, replicaID) {
			return fmt.Sprintf("%s begins at %d on node %d, at %d on the leader %d",
				name, c.nodes[replicaID-1].replica(id).log.start, replicaID, c.nodes[p.Leader-1].replica(id).log.start, p.Leader)
		}
	}
	committed := currentEra.highWatermark
	for _, replicaID := range p.Replicas {
		replica := c.nodes[replicaID-1].replica(id)
		if replica.log.end() != committed || !replica.hasCommitted(currentEra, committed) || replica.highWatermark != committed {
			return fmt.Sprintf("%s on node %d: log end %d, high watermark %d, committed offset %d",
				name, replicaID, replica.log.end(), replica.highWatermark, committed)
		}
	}
	return ""
}

// excusesFaultyDisk reports whether corruption or a read error may have taken a node's replica out of service. Files
// that were altered while the node was down do not count.
func (c *Checker) excusesFaultyDisk(node metadata.NodeID) bool {
	return c.Exempt.Excuses(exempt.Node(node), exempt.ReadError, exempt.CorruptFile)
}
