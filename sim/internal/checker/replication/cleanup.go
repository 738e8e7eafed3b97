package replication

import (
	"math"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/cleanup"
	"github.com/pawlbroker/pawl/sim/internal/checker/transactions"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// cleanupChecker checks retention and compaction against the cleanup model. A topic without one must never lose a
// record to them.
//
// Replicas compact independently, so they may store a batch in different forms. The model verifies each form and maps
// it to its originals, the batches as their leader appended them. The other checkers see only the originals.
type cleanupChecker struct {
	*clusterModel
	cleanupTopics map[metadata.TopicID]bool // topics with retention or compaction
}

// Model returns the retention and compaction model of a partition, or nil if it has none.
func (c *cleanupChecker) Model(p history.Partition) *cleanup.Log { return c.ModelOf(c.logIDs[p]) }

// ModelOf is Model for a log id, whose topic may have been deleted. It creates the model on first use.
func (c *cleanupChecker) ModelOf(id storage.LogID) *cleanup.Log {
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
// apart for the leader to have forgotten it in between.
func (c *cleanupChecker) producerMayHaveExpired(p history.Partition, earlier, later record.Offset) bool {
	return c.outlastsProducer(c.millisBetween(p, earlier, later)) && c.excusesExpiry(c.logIDs[p], p)
}

// appendTime says when a leader appended the offsets [base, next), by the earliest and the latest clock.
type appendTime struct {
	base, next       record.Offset
	earliest, latest record.Timestamp
}

// trackHeldAppends dates the offsets below logEnd for which a replica has submitted no job, because a move holds it back.
func (c *cleanupChecker) trackHeldAppends(replica *replicaState, logEnd record.Offset) {
	submitted := replica.log.end()
	if n := len(replica.log.inFlight); n > 0 {
		submitted = replica.log.inFlight[n-1].id.next
	}
	if logEnd <= submitted {
		replica.process.heldAppends = nil
	} else if c.Host.ProducerExpiryMillis > 0 && logEnd > replica.last.logEnd {
		earliest, latest := c.Host.Clock()
		replica.process.heldAppends = append(replica.process.heldAppends, appendTime{replica.last.logEnd, logEnd, earliest, latest})
	}
}

// acceptedAt returns when a leader accepted the offset that it submits now. A producer's expiry counts from then.
func (c *cleanupChecker) acceptedAt(replica *replicaState, offset record.Offset) (earliest, latest record.Timestamp) {
	for _, t := range replica.process.heldAppends {
		if t.base <= offset && offset < t.next {
			return t.earliest, t.latest
		}
	}
	return c.Host.Clock()
}

func (c *cleanupChecker) recordAppendTime(replica *replicaState, batches []batchEntry) {
	if c.Host.ProducerExpiryMillis > 0 && c.ModelOf(replica.id) == nil && len(batches) > 0 {
		earliest, latest := c.acceptedAt(replica, batches[0].base)
		model := c.partitionModel(replica.id)
		model.appendTimes = append(model.appendTimes, appendTime{batches[0].base, batches[len(batches)-1].id.next, earliest, latest})
	}
}

// millisBetween returns an upper bound of the time between the appends at two offsets.
func (c *cleanupChecker) millisBetween(p history.Partition, earlier, later record.Offset) (millis int64) {
	if model := c.Model(p); model != nil {
		return model.MillisBetween(earlier, later)
	}
	var first *appendTime
	for _, t := range c.partitionModel(c.logIDs[p]).appendTimes {
		if first == nil && t.base <= earlier && earlier < t.next {
			first = &t
		}
		if first != nil && t.base <= later && later < t.next {
			millis = max(millis, int64(t.latest-first.earliest))
		}
	}
	return millis
}

func (c *cleanupChecker) reportFailure(replica *replicaState, failure *cleanup.Failure) {
	if failure != nil {
		c.Violate(failure.Check, "%s; %s on node %d", failure.Text, replica.name(), replica.node.id)
	}
}

// isMisplaced reports whether b failed verification only because a fault has corrupted its base offset or
// leader epoch. The CRC covers neither, so the node could not have detected that.
func (c *cleanupChecker) isMisplaced(id storage.LogID, p history.Partition, b record.Batch) bool {
	return c.ModelOf(id).IsMisplaced(b) && c.Exempt.Excuses(exempt.Partition(p), exempt.CorruptHeader)
}

// recordOriginals adds the batches of a leader's append to the model.
func (c *cleanupChecker) recordOriginals(replica *replicaState, j job.Append) {
	if model := c.ModelOf(j.Log); model != nil && !j.Fetched {
		for _, b := range j.Batches {
			earliest, latest := c.acceptedAt(replica, b.BaseOffset())
			c.reportFailure(replica, model.Append(b, earliest, latest))
		}
	}
}

// originalBatches returns the batches of an append as their leaders wrote them. A follower may have fetched
// compacted versions, in which case rewritten is true. It also verifies each fetched batch against the
// model, and returns one that fails as it is.
func (c *cleanupChecker) originalBatches(replica *replicaState, j job.Append) (batches []record.Batch, rewritten bool) {
	model := c.ModelOf(j.Log)
	if model == nil || !j.Fetched {
		return j.Batches, false
	}
	for _, b := range j.Batches {
		stored, failure := model.Verify(b)
		if failure != nil {
			if !c.isMisplaced(j.Log, replica.name(), b) {
				c.reportFailure(replica, failure)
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

// checkRaiseStart checks a job that raises a log start offset. That is always allowed up to model.Deletable, below
// which records have already expired or a client has asked to delete them. Beyond that offset, the topic's
// retention settings must justify it.
func (c *cleanupChecker) checkRaiseStart(replica *replicaState, j job.RaiseStart) {
	node := replica.node
	model := c.ModelOf(j.Log)
	if model == nil || j.Start <= model.Deletable {
		return
	}
	view := c.Host.View(node.index(), j.Log)
	config := c.Host.TopicConfig(node.index(), j.Log.Topic)
	era := c.partitionModel(j.Log).eras[replica.commit.era]
	var retainedBytes int64
	failure := model.Expire(era, j.Start, config, view, retainedBytes)
	// Retention by size deletes whole segments, unless disk space is low. Then it may delete part of one, so the model
	// needs the exact size of what remains. It also needs that size after a move between directories, which changes the
	// segments, because a decision from before the move may be carried out after it.
	if failure != nil && (replica.move.completed || c.excusesLowSpace(replica)) {
		retainedBytes = c.bytesFrom(replica, view, j.Start)
		failure = model.Expire(era, j.Start, config, view, retainedBytes)
	}
	// A move may have held the job back, so the settings from the time of the move can justify it too.
	if atMove := replica.move.config; failure != nil && atMove != nil && model.Expire(era, j.Start, *atMove, view, retainedBytes) == nil {
		return
	}
	c.reportFailure(replica, failure)
}

// bytesFrom returns the size of a log from an offset on. For the segment that contains the offset, it
// reads the file and subtracts the batches that end at or before the offset.
func (c *cleanupChecker) bytesFrom(replica *replicaState, view storage.View, offset record.Offset) (size int64) {
	files := view.Files()
	for i, segment := range slices.Collect(view.Segments()) {
		if segment.Next <= offset {
			continue
		}
		size += segment.Bytes
		if segment.Base >= offset {
			continue
		}
		data := c.readFile(replica, files[i])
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
func (c *cleanupChecker) checkCompaction(replica *replicaState, j job.Job) {
	node, id := replica.node, replica.id
	model := c.ModelOf(id)
	config := c.Host.TopicConfig(node.index(), id.Topic)
	if model == nil || !config.Compact {
		c.Violate(cleanup.CheckPolicy, "cleanup.policy does not include compact: %s on node %d: %v", replica.name(), node.id, j)
		return
	}
	if step, ok := j.(job.Compact); ok && step.Plan != nil {
		model.BeginPass(config)
		if c.Host.StartClock != nil {
			if now, behind := c.Host.StartClock(node.index()); behind {
				model.Backdate(now, config)
			}
		}
		partition := c.partitionModel(id)
		partition.compactedAt = max(partition.compactedAt, replica.last.logEnd)
	}
}

// auditFiles reads the segment files in a replica's view, checks them against the model, and returns their
// content. It returns nil if there is no model, or if a file holds an invalid batch. The model may then
// miss a removal that the files would have shown, so its Unobserved flag is set, which relaxes later
// checks.
func (c *cleanupChecker) auditFiles(replica *replicaState, view storage.View) *cleanup.Replica {
	model := c.ModelOf(replica.id)
	if model == nil {
		return nil
	}
	content := &cleanup.Replica{Start: view.Start()}
	segments := slices.Collect(view.Segments())
	for i, name := range view.Files() {
		data := c.readFile(replica, name)
		size := segments[i].Bytes
		for size > 0 {
			b, rest, err := record.Cut(data)
			if err != nil {
				model.Unobserved = true
				changePending := replica.pending.any() || len(replica.log.pendingStarts) > 0
				if !changePending && !replica.node.dirs[replica.dir].unsyncedMayBeLost && !c.excusesCorruption(replica) {
					c.Violate(cleanup.CheckUnchanged, "a segment is corrupt: %s on node %d: %v", name, replica.node.id, err)
				}
				return nil
			}
			data, size = rest, size-int64(len(b))
			stored, failure := model.Verify(b)
			if failure != nil && b.IsGap() && b.NextOffset() <= view.Start() {
				// A repair does not restore the batches below the local log start, which the object store may still have.
				content.Batches = nil
				continue
			}
			if failure != nil {
				model.Unobserved = true
				if !c.isMisplaced(replica.id, replica.name(), b) {
					c.reportFailure(replica, failure)
				}
				return nil
			}
			replica.log.compacted = replica.log.compacted || stored.Rewritten
			content.Batches = append(content.Batches, stored)
		}
	}
	compactedBelow := view.Compaction().Clean
	c.reportFailure(replica, model.Audit(content, compactedBelow))
	return content
}

// checkLastStable checks the last stable offset in a replica's status against the cleanup model. The offset must
// not pass an open transaction, except for records below the local log, which a rebuilt replica never had. Once
// the replica has all committed records, the offset must not lag behind the first open transaction. Nothing is
// checked after an unclean election (Diverged).
func (c *cleanupChecker) checkLastStable(replica *replicaState, status *partition.Summary) {
	model := c.ModelOf(status.Log)
	if model == nil || model.Diverged || len(replica.pending.truncations) > 0 {
		return
	}
	if atMost := model.LastStable(max(status.LogStart, replica.last.logStart)); status.LastStable > atMost {
		c.Violate(transactions.CheckUncommitted, "a replica's last stable offset is too high: %s on node %d has %d, want at most %d",
			replica.name(), replica.node.id, status.LastStable, atMost)
	}
	if atLeast := model.LastStable(0); status.HighWatermark == model.HighWatermark() && status.LastStable < atLeast {
		c.Violate(transactions.CheckLastStable, "a replica misses a marker: %s on node %d has %d, want at least %d",
			replica.name(), replica.node.id, status.LastStable, atLeast)
	}
}

// PendingCleanup audits a running node's replica of an idle partition, and describes
// what retention or compaction has yet to do there. It returns "" if nothing is left.
func (c *cleanupChecker) PendingCleanup(nodeIndex int, id storage.LogID, isLeader bool) string {
	view := c.Host.View(nodeIndex, id)
	config := c.Host.TopicConfig(nodeIndex, id.Topic)
	if pending := cleanup.PendingRetention(view, config); isLeader && pending != "" {
		return pending
	}
	content := c.auditFiles(c.nodes[nodeIndex].replica(id), view)
	switch {
	case content == nil || !config.Compact:
		return ""
	// Without max.compaction.lag.ms, compaction only has to keep the dirty ratio low.
	case config.MaxCompactionLagMillis == math.MaxInt64:
		return cleanup.PendingByRatio(view, config)
	}
	return content.PendingCompaction()
}
