package replication

import (
	"slices"

	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// checkTruncation checks that a follower that drops its records from an offset on keeps all those below its high
// watermark. It knows that they are committed, so it must keep them even if its leader has lost them.
func (c *commitChecker) checkTruncation(replica *replicaState, from, highWatermark record.Offset) {
	p := replica.name()
	if max(from, replica.last.logStart) < highWatermark && !c.uncleanAllowed[p] && !c.unsyncedAllowed[p] {
		c.Violate("a follower keeps what it knows to be committed", "%s on node %d: truncates to %d, below its high watermark %d",
			p, replica.node.id, from, highWatermark)
	}
}

// checkSetAside checks that a follower that drops its records from an offset on has a copy of those that an unverified
// election has passed over. They may be committed, for all it knows.
func (c *commitChecker) checkSetAside(replica *replicaState, from record.Offset) {
	node, entries := replica.node, replica.log.entries
	// A job that a move has held back was decided on older metadata.
	if c.Host.SetAside == nil || len(entries) == 0 || replica.loss.modelInvalid || replica.move.releasesJobs {
		return
	}
	p, ok := c.Host.Image(node.index()).Partition(replica.id.Topic, replica.id.Partition)
	if !ok || !p.MayHaveLost(entries[len(entries)-1].epoch) || c.uncleanAllowed[replica.name()] {
		return
	}
	from = max(from, c.clients.deletableOffset(replica.name()), c.remote.uploadedEnd(replica.id))
	missing := slices.DeleteFunc(slices.Clone(entries), func(e batchEntry) bool { return e.id.next <= from })
	saved := c.Host.SetAside(node.index(), replica.id)
	for b, rest, err := record.Cut(saved); err == nil; b, rest, err = record.Cut(rest) {
		missing = slices.DeleteFunc(missing, func(e batchEntry) bool {
			return e.epoch == b.LeaderEpoch() && b.BaseOffset() <= e.base && e.base < b.NextOffset()
		})
	}
	if len(missing) > 0 && !c.Exempt.Excuses(exempt.Node(node.id), exempt.CorruptFile, exempt.AlteredFiles) {
		c.Violate("doubtful records are set aside before a truncation", "%s on node %d: offset %d has no copy",
			replica.name(), node.id, missing[0].base)
	}
}

// applyTruncation checks a follower's truncation to the offset end in a leader epoch, and applies it to the
// replica model.
//
// The follower must keep everything that was committed before that epoch, because its leader has all of
// that. It may drop records that were committed since. A later leader may have committed them, or this
// leader may have been still writing them when it told the follower to truncate. In either case the
// follower must be outside the ISR, which checkElectable verifies.
func (c *commitChecker) applyTruncation(replica *replicaState, end record.Offset, epoch record.LeaderEpoch) {
	const mayTruncateAgain = true // a follower may need several truncations to find where its log diverges
	replica.enterEra(c.partitionModel(replica.id), epoch, end, mayTruncateAgain)
	c.checkDroppedTail(replica, end, epoch)
	replica.log.truncate(end)
	replica.watermark.durable = min(replica.watermark.durable, end)
	if replica.last.hashedAt > end {
		replica.last.hashedAt = -1
	}
	c.checkElectable(replica.id, replica.name())
}

// checkDroppedTail checks that the records that a replica drops from end on were not committed
// before epoch.
func (c *commitChecker) checkDroppedTail(replica *replicaState, end record.Offset, epoch record.LeaderEpoch) {
	model := c.partitionModel(replica.id)
	era := model.eras[model.eraOf(epoch)]
	committed := era.committedBefore(epoch)
	for _, e := range replica.log.entries {
		if e.id.next <= end || e.id.next > committed {
			continue
		}
		i, ok := findEntry(era.committed, e.base)
		isCommitted := ok && era.committed[i].chain == e.chain
		if isCommitted && replica.node.modelsAreCurrent() && !replica.process.corrupt {
			c.Violate("committed records are not truncated", "%s on node %d: truncated to %d in epoch %d, below the committed offset %d",
				replica.name(), replica.node.id, end, epoch, committed)
			break
		}
	}
}

// applyReset checks a Reset job, which empties a log and restarts it at j.Start, and applies it to the model.
// epoch is the leader epoch in which the job was submitted.
func (c *commitChecker) applyReset(replica *replicaState, j job.Reset, epoch record.LeaderEpoch) {
	deletable := c.clients.deletableOffset(replica.name())
	if j.Start > max(deletable, c.remote.uploadedEnd(j.Log)) {
		c.Violate("no unrequested deletion", "%s on node %d: reset to %d, but deletion was requested only below %d",
			replica.name(), replica.node.id, j.Start, deletable)
	}
	// A follower of a compacted or restored log may have to discard committed records and copy them again.
	// checkElectable, below, verifies that it is outside the ISR and ELR.
	model := c.partitionModel(j.Log)
	cleanupLog := c.cleanup.ModelOf(j.Log)
	mayRecopyCompacted := cleanupLog != nil && cleanupLog.MayNeedRecopy(replica.log.end())
	if !mayRecopyCompacted && !model.mayRecopyRestored(replica, epoch) && !replica.pending.deletionFailed {
		c.checkDroppedTail(replica, j.Start, epoch) // the leader has deleted the earlier records
	}
	replica.pending.deletionFailed = false
	replica.log = logModel{start: j.Start, origin: j.Start, startLowered: j.Start < replica.log.start}
	switch {
	case j.Snapshot != "": // the job brings the producer state of the earlier records
		replica.log.earlierProducers = producersReceived
		replica.log.producersCompleteAt = model.newestEra().highWatermark
	case j.Start > deletable: // earlier records remain in the object store
		replica.log.earlierProducers = producersAwaited
	default:
		c.clients.noteRebuilt(replica.name())
	}
	replica.loss.modelInvalid = false
	replica.commit.era = model.eraOf(epoch)
	replica.log.continueCommitted(model.eras[replica.commit.era].committed)
	replica.last.highWatermark, replica.commit.maxHighWatermark, replica.last.logStart = 0, 0, 0
	replica.last.hashedAt, replica.watermark.durable = -1, 0
	c.checkElectable(j.Log, replica.name())
}

// applyRaisedStart checks a replica's new log start offset and applies it to the model.
func (c *commitChecker) applyRaisedStart(replica *replicaState, newStart record.Offset) {
	node := replica.node
	era := c.partitionModel(replica.id).newestEra()
	if newStart > era.highWatermark && node.dataLoss == noUnreportedLoss {
		c.Violate("only committed records are deleted", "%s on node %d: log start %d exceeds the committed offset %d",
			replica.name(), node.id, newStart, era.highWatermark)
	}
	if deletable := c.clients.deletableOffset(replica.name()); newStart > max(deletable, c.remote.uploadedEnd(replica.id)) {
		c.Violate("no unrequested deletion", "%s on node %d: log start is %d, but deletion was requested only below %d",
			replica.name(), node.id, newStart, deletable)
	}
	replica.log.raiseStart(newStart)
}
