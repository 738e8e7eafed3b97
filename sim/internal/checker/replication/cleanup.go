package replication

import (
	"math"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file connects the checker to the cleanup model (cleanup.Log), which is what "model" means in its comments. A
// partition has one if its topic has retention or compaction. Any other must never lose a record to them. The cleanup
// model is a part of the partitionModel, the checker's cluster-wide state of a partition.
//
// Replicas compact independently, so they may store the same batch in different forms. The model verifies
// each form and maps it to its originals, which are the batches as their leader appended them. The
// replication checks then use the originals, and so need not know about compaction. The model also checks
// each decision of retention, and the segment files after each rewrite (auditFiles).
//
// Appends are checked here too (checkAppend), because they are the source of the originals.

// checkNameFeatureLevel names the check that retention and compaction wait for the cluster feature level that
// introduces them, metadata.LevelCleanup. The level before that one is called the base level.
const checkNameFeatureLevel = "nothing expires before the upgrade"

// Host gives the checker what only the simulator knows. Nodes are numbered from 0.
type Host struct {
	// Modelled reports whether a topic is subject to retention or compaction.
	Modelled func(topic string) bool
	// Replicated, if set, gets each batch of a modelled topic that a high watermark passes.
	Replicated func(history.Partition, *cleanup.Batch)
	// ReserveBytes is pawl.disk.reserve.bytes, the free space that produce requests must leave on a disk.
	ReserveBytes int64
	// ProducerExpiryMillis is set if producer ids can expire within the run. Each replica
	// expires them by its own clock, so their producer states are not comparable.
	ProducerExpiryMillis int64
	// Clock bounds the time by which a correct node expires data.
	Clock cleanup.Clock
	// Level returns the cluster's feature level (like Kafka's metadata.version) as a running node knows it now.
	Level func(node int) metadata.FeatureLevel
	// View returns a running node's current view of a log.
	View func(node int, id storage.LogID) storage.View
	// TopicConfig returns a topic's configuration as a running node knows it now.
	TopicConfig func(node int, id metadata.TopicID) metadata.TopicConfig
	// ReadFile returns a file's content without a call to the node's disk.
	ReadFile func(node int, name string) []byte

	// A host whose nodes have several disks must set the following.

	// ReadFileIn replaces ReadFile.
	ReadFileIn func(node int, dir job.Dir, name string) []byte
	// AssignedDir returns the disk that an image assigns to a replica, unless it is gone.
	AssignedDir func(node int, image metadata.Image, id storage.LogID) (job.Dir, bool)
	// Image returns a running node's metadata.
	Image func(node int) metadata.Image

	// A host with an object store must set Image and the following.

	// ReadObject returns an object without a request to the store.
	ReadObject func(key string) (data []byte, ok bool)
	// ResolveConfig returns a topic's configuration in an image.
	ResolveConfig func(metadata.Image, *metadata.Topic) metadata.TopicConfig
	// FollowersSkipUploaded says that follower.fetch.last.tiered.offset.enable is true throughout the run.
	FollowersSkipUploaded bool
}

// Model returns the retention and compaction model of a partition, or nil if it has none.
func (c *Checker) Model(p history.Partition) *cleanup.Log { return c.cleanupModel(c.logIDs[p]) }

// ModelOf is Model for a log id, whose topic may have been deleted.
func (c *Checker) ModelOf(id storage.LogID) *cleanup.Log { return c.cleanupModel(id) }

// cleanupModel is Model for a log id. It creates the model on first use, and tells it whether the partition has
// had an unclean election.
func (c *Checker) cleanupModel(id storage.LogID) *cleanup.Log {
	if !c.cleanupTopics[id.Topic] {
		return nil
	}
	partition := c.partitionModel(id)
	if partition.cleanupLog == nil {
		partition.cleanupLog = cleanup.New(c.Host.Clock)
	}
	partition.cleanupLog.Diverged = len(partition.eras) > 1 // each unclean election starts an era
	return partition.cleanupLog
}

// producerMayHaveExpired reports whether a producer's batches at two offsets were appended far enough
// apart for the leader to have forgotten it in between. Nine tenths of the expiry time are enough,
// because the leader's clock may run fast.
func (c *Checker) producerMayHaveExpired(p history.Partition, earlier, later record.Offset) bool {
	model := c.Model(p)
	expiry := c.Host.ProducerExpiryMillis
	return model != nil && expiry > 0 && model.MillisBetween(earlier, later) >= expiry*9/10 &&
		c.Exempt.Excuses(exempt.Partition(p), exempt.ProducerExpiry)
}

// reportFailure records a failure of the model's checks, if there is one.
func (c *Checker) reportFailure(node *nodeState, id storage.LogID, failure *cleanup.Failure) {
	if failure != nil {
		c.Violate(failure.Check, "%s; %s on node %d", failure.Text, node.replica(id).name(id), node.id)
	}
}

// isMisplaced reports whether b failed verification only because a fault has corrupted its base offset or
// leader epoch. The CRC covers neither, so the node could not have detected that.
func (c *Checker) isMisplaced(id storage.LogID, p history.Partition, b record.Batch) bool {
	return c.cleanupModel(id).IsMisplaced(b) && c.Exempt.Excuses(exempt.Partition(p), exempt.CorruptHeader)
}

// originalBatches returns the batches of an append as their leaders wrote them. A follower may have fetched
// compacted versions, in which case rewritten is true. It also verifies each fetched batch against the
// model, and returns one that fails as it is.
func (c *Checker) originalBatches(node *nodeState, j job.Append) (batches []record.Batch, rewritten bool) {
	model := c.cleanupModel(j.Log)
	if model == nil || !j.Fetched {
		return j.Batches, false
	}
	for _, b := range j.Batches {
		stored, failure := model.Verify(b)
		if failure != nil {
			if !c.isMisplaced(j.Log, node.replica(j.Log).name(j.Log), b) {
				c.reportFailure(node, j.Log, failure)
			}
			batches = append(batches, b)
			continue
		}
		for _, original := range stored.Originals {
			batches = append(batches, original.Bytes)
		}
		rewritten = rewritten || stored.Rewritten
	}
	return batches, rewritten
}

// isData reports whether a batch is not a transaction marker.
func isData(b record.Batch) bool { return !b.Control() }

// checkAppend checks an append that a node has submitted, and records it as in flight. A leader's batches,
// which are those that were not fetched, also become originals in the cleanup model.
func (c *Checker) checkAppend(node *nodeState, j job.Append) {
	replica := node.replica(j.Log)
	// Once a disk's free space is below the reserve, a leader may append only transaction markers and
	// records of internal topics.
	isUserTopic := replica.topic != "" && !metadata.IsInternal(replica.topic)
	if node.dirs[replica.dir].belowReserve && !j.Fetched && isUserTopic && slices.ContainsFunc(j.Batches, isData) {
		c.Violate("produce requests leave the disk reserve alone", "a full disk takes client data: %s on node %d", replica.name(j.Log), node.id)
	}
	if model := c.cleanupModel(j.Log); model != nil && !j.Fetched {
		for _, b := range j.Batches {
			failure := model.Append(b)
			c.reportFailure(node, j.Log, failure)
		}
	}
	if !j.Fetched && j.Source.Reach > 0 { // only a restore gives a leader batches with gaps
		model := c.partitionModel(j.Log)
		model.restoredReach = max(model.restoredReach, j.Source.Reach)
	}
	// These two check a replica of a tiered topic that skips the uploaded records: it must not fetch them, and must
	// have the state of their producers.
	c.checkFirstCopy(node, j)
	c.checkEarlierProducers(node, j.Log)
	var rewritten bool
	j.Batches, rewritten = c.originalBatches(node, j)
	replica.log.compacted = replica.log.compacted || rewritten
	unsynced := j.PageCache // the append completes once it is in the page cache
	replica.log.submitAppend(j.Batches, unsynced)
	c.recordGroupRecords(&replica.log, j) // only for __consumer_offsets
	submitted := replica.log.inFlight[len(replica.log.inFlight)-len(j.Batches):]
	const durable = false // the append has not completed yet
	c.partitionModel(j.Log).recordWritten(submitted, durable)
}

// checkServedAgainstModel checks a batch that a client fetched from a partition with a model, and then each of its
// originals. It reports whether the client may use the batch.
func (c *Checker) checkServedAgainstModel(p history.Partition, b record.Batch) bool {
	stored, failure := c.Model(p).Verify(b)
	if failure != nil {
		if !c.isMisplaced(c.logIDs[p], p, b) {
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

// checkCleanupLevel checks that a node does not submit the retention or compaction job j before the cluster has
// reached metadata.LevelCleanup.
func (c *Checker) checkCleanupLevel(node *nodeState, j job.Job) {
	if c.Host.Level(node.index()) < metadata.LevelCleanup {
		c.Violate(checkNameFeatureLevel, "a job at the base level: node %d submits %v", node.id, j)
	}
}

// checkRaiseStart checks a job that raises a log start offset. That is always allowed up to model.Deletable, below
// which records have already expired or a client has asked to delete them. Beyond that offset, the topic's
// retention settings must justify it.
func (c *Checker) checkRaiseStart(node *nodeState, j job.RaiseStart) {
	defer func() { node.replica(j.Log).configAtMove = nil }()
	if c.removesLocalCopy(node, j) { // the topic is tiered, and the records must remain in the object store
		c.checkLocalRemoval(node, j)
		return
	}
	model := c.cleanupModel(j.Log)
	if model == nil || j.Start <= model.Deletable {
		return
	}
	c.checkCleanupLevel(node, j)
	view := c.Host.View(node.index(), j.Log)
	config := c.Host.TopicConfig(node.index(), j.Log.Topic)
	var retainedBytes int64
	failure := model.Expire(j.Start, config, view, retainedBytes)
	// Retention by size deletes whole segments, unless disk space is low. Then it may delete part of one, so the model
	// needs the exact size of what remains. It also needs that size after a move between directories, which changes the
	// segments, because a decision from before the move may be carried out after it.
	if failure != nil && (node.replica(j.Log).wasMoved || c.Exempt.Excuses(exempt.Anywhere(), exempt.LowSpace)) {
		retainedBytes = c.bytesFrom(node, j.Log, view, j.Start)
		failure = model.Expire(j.Start, config, view, retainedBytes)
	}
	// A move may have held the job back, so the settings from the time of the move can justify it too.
	if configAtMove := node.replica(j.Log).configAtMove; failure != nil && configAtMove != nil {
		failureAtMove := model.Expire(j.Start, *configAtMove, view, retainedBytes)
		if failureAtMove == nil {
			failure = nil
		}
	}
	c.reportFailure(node, j.Log, failure)
}

// reserveChangeBytes is the most that a workload adds to Host.ReserveBytes during a run.
const reserveChangeBytes = 2000

// bytesFrom returns the size of a log from an offset on. For the segment that contains the offset, it
// reads the file and subtracts the batches that end at or before the offset.
func (c *Checker) bytesFrom(node *nodeState, id storage.LogID, view storage.View, offset record.Offset) (size int64) {
	files := view.Files()
	for i, segment := range slices.Collect(view.Segments()) {
		if segment.Next <= offset {
			continue
		}
		size += segment.Bytes
		if segment.Base >= offset {
			continue
		}
		data := c.readFile(node, id, files[i])
		for {
			b, rest, err := record.Cut(data)
			if err != nil || b.NextOffset() > offset {
				break
			}
			size -= int64(len(b))
			data = rest
		}
	}
	return size
}

// checkCompaction checks that a Compact job (one step of compaction) or a Swap job (which installs the compacted
// segment) belongs to a compacted topic. A Compact job with a Plan is the first step of a pass over the log, and
// the model records that pass.
func (c *Checker) checkCompaction(node *nodeState, id storage.LogID, j job.Job) {
	c.checkCleanupLevel(node, j)
	model := c.cleanupModel(id)
	config := c.Host.TopicConfig(node.index(), id.Topic)
	if model == nil || !config.Compact {
		c.Violate(cleanup.CheckPolicy, "cleanup.policy does not include compact: %s on node %d: %v", node.replica(id).name(id), node.id, j)
		return
	}
	if step, ok := j.(job.Compact); ok && step.Plan != nil {
		model.BeginPass(config)
		partition := c.partitionModel(id)
		partition.compactedAt = max(partition.compactedAt, node.replica(id).logEnd)
	}
}

// auditFiles reads the segment files in a replica's view, checks them against the model, and returns their
// content. It returns nil if there is no model, or if a file holds an invalid batch. The model may then
// miss a removal that the files would have shown, so its Unobserved flag is set, which relaxes later
// checks.
func (c *Checker) auditFiles(node *nodeState, id storage.LogID, view storage.View) *cleanup.Replica {
	model := c.cleanupModel(id)
	replica := node.replica(id)
	if model == nil {
		return nil
	}
	content := &cleanup.Replica{Start: view.Start()}
	segments := slices.Collect(view.Segments())
	for i, name := range view.Files() {
		data := c.readFile(node, id, name)
		size := segments[i].Bytes
		for size > 0 {
			b, rest, err := record.Cut(data)
			if err != nil {
				// The file does not hold what the view says. That is excused if a pending truncation,
				// start change, split or deletion may already have changed it, or if a fault may have destroyed
				// its bytes.
				model.Unobserved = true
				changePending := len(replica.truncations) > 0 || len(replica.log.pendingStarts) > 0 || replica.deleting || replica.pendingSplits > 0
				if !changePending && !node.dirs[replica.dir].unsyncedMayBeLost && !c.excusesCorruption(node, id) {
					c.Violate(cleanup.CheckUnchanged, "a segment is corrupt: %s on node %d: %v", name, node.id, err)
				}
				return nil
			}
			stored, failure := model.Verify(b)
			if failure != nil {
				model.Unobserved = true
				if !c.isMisplaced(id, replica.name(id), b) {
					c.reportFailure(node, id, failure)
				}
				return nil
			}
			replica.log.compacted = replica.log.compacted || stored.Rewritten
			content.Batches = append(content.Batches, stored)
			data = rest
			size -= int64(len(b))
		}
	}
	compactedBelow := view.Compaction().Clean
	c.reportFailure(node, id, model.Audit(content, compactedBelow))
	return content
}

// checkSwap checks a log after a job has replaced segments with rewritten ones. Compaction and repairs do that,
// and so does job.Split, which frees the deleted part of the first segment. The log's start and end offsets must
// be unchanged, and its files must match the model.
func (c *Checker) checkSwap(node *nodeState, id storage.LogID, view storage.View) {
	if replica := node.replica(id); view.Start() != replica.log.start || view.End() != replica.log.end() {
		c.Violate("compaction keeps the offsets of a log", "%s on node %d: [%d, %d) became [%d, %d)",
			replica.name(id), node.id, replica.log.start, replica.log.end(), view.Start(), view.End())
	}
	c.auditFiles(node, id, view)
	c.checkSegments(node, id, view)
}

// PendingCleanup audits a running node's replica of an idle partition, and describes
// what retention or compaction has yet to do there. It returns "" if nothing is left.
func (c *Checker) PendingCleanup(nodeIndex int, id storage.LogID, isLeader bool) string {
	view := c.Host.View(nodeIndex, id)
	config := c.Host.TopicConfig(nodeIndex, id.Topic)
	if pending := cleanup.PendingRetention(view, config); isLeader && pending != "" {
		return pending
	}
	content := c.auditFiles(c.nodes[nodeIndex], id, view)
	switch {
	case content == nil || !config.Compact:
		return ""
	// Without max.compaction.lag.ms, compaction only has to keep the dirty ratio low.
	case config.MaxCompactionLagMillis == math.MaxInt64:
		return cleanup.PendingByRatio(view, config)
	}
	return content.PendingCompaction()
}
