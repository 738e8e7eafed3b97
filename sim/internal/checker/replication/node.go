package replication

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file follows each node through its life. The simulator calls:
//
//   - Step, Touched or CheckAllPartitions after an event. They pass each replica's status to checkReplica.
//   - JobSubmitted and JobDone for each disk job. They apply the job to the replica's model, the checker's own
//     list of the batches that the replica's disk must hold.
//   - ProcessExited when a process exits, and Wiped or Unsynced when a fault takes data from its disk.
//   - DirRecovered when the next process has read a data directory. It compares each log with its model.
//   - NodeServing while a process is ready for clients.
//
// The checks use these terms:
//
//   - A partitionModel holds a partition's committed batches, with which every replica's model must agree.
//   - An era is a range of leader epochs within which no committed record is lost. An unclean election starts a new one.
//   - A node's files are altered if a fault has rolled them back, truncated, removed or changed them (altered.go).
//   - A job is in doubt if it failed but may have changed the disk. The next recovery shows whether it did.
//   - A move transfers a replica to another data directory of the same node.

// nodeState is what the checker has observed of one node.
type nodeState struct {
	id           metadata.NodeID
	replicas     map[storage.LogID]*replicaState
	imageOffset  metadata.Offset    // of its metadata image at the last check
	lastStatuses []partition.Glance // of its partitions at the last Step

	touched []storage.LogID // since the last call of Touched

	// dataLoss says whether the node has lost data to a wiped or corrupted disk. Until a new process
	// serves, the cluster may still believe that the node has all its records.
	dataLoss dataLossState
	// altered says that its files were changed at some time; see FilesAltered.
	altered bool
	// uncleanStart says that the latest process started after an unclean shutdown.
	uncleanStart bool
	// recovering says that a process has exited, and its successor has not recovered any directory yet.
	recovering bool
	// tailLost means that a power loss dropped the tail of some log. The cluster does not
	// know that until a process serves.
	tailLost bool

	dirs     [maxDirs]dirState
	usedDirs int // how many of them were ever recovered
	// A node may have logs of one partition in several directories, but only the one in the replica's
	// directory has a model (see dirs.go). unmodelledJobs counts the outstanding jobs for the others.
	unmodelledJobs map[logInDir]int
	// recoveredLogs has the logs of all directories as the running process recovered them, until it deletes them.
	recoveredLogs map[logInDir]*storage.RecoveredLog
	longerCopies  map[logInDir]bool // recovered logs that are longer than the one opened in another directory
}

// dataLossState is whether a node has lost durable data that the cluster does not know about.
type dataLossState uint8

const (
	noUnreportedLoss dataLossState = iota // it has lost nothing, or the controller knows of the loss
	lostUnreported                        // ends when a process serves
	lostWhileRunning                      // the running process found corruption; becomes lostUnreported when it exits
)

// replicaState is what the checker has observed of one replica: its state in the running process, and what
// must survive into the next one.
type replicaState struct {
	topic string
	log   logModel // the batches that its disk must hold

	dir             job.Dir      // holds the log
	outstandingJobs int          // jobs for the log in dir that have no final result yet
	seenOpen        bool         // the running process has shown a status for it
	imported        *importedLog // its finished copy in another directory during a move, or nil
	pendingSplits   int          // Split jobs without a result, which may already have shortened a file
	wasMoved        bool         // a move between directories has completed at some time
	// configAtMove has the topic's settings at the last move, until the next RaiseStart job. The move may have delayed
	// that job, so these older retention settings can justify it too.
	configAtMove *metadata.TopicConfig

	// highWatermark, logStart, logEnd, epoch, isLeader and corrupt are from the last status that was checked.
	highWatermark    record.Offset
	maxHighWatermark record.Offset // the highest highWatermark over all processes; recovery must reach it
	logStart         record.Offset
	logEnd           record.Offset // including appends in flight
	epoch            record.LeaderEpoch
	isLeader         bool
	era              int                     // the era that it is compared with, as an index in partitionModel.eras
	mayTruncateAgain bool                    // it truncated in that era and has not learned the high watermark since
	wasTruncated     bool                    // by the running process
	tailLost         bool                    // by a power loss, and it has not caught up to the committed offset since
	modelInvalid     bool                    // its files were altered, and the model has not been rebuilt since
	mayLackCommitted bool                    // its files were altered, and it has not caught up to the committed offset since
	corrupt          bool                    // the node reports the log as corrupt
	corruptAtExit    bool                    // it was corrupt when the last process exited; cleared by recovery
	foundCorruption  string                  // corruption that a job of this process reported, until a repair begins
	corruptionEpoch  metadata.PartitionEpoch // partition epoch at which it last reported corruption, or -1
	deleting         bool                    // a job to delete it was submitted
	truncations      []truncation            // submitted Truncate and Reset jobs that are pending or in doubt
	hashedAt         record.Offset           // the log end at which producerHash was computed; -1 if that is outdated
	producerHash     uint64                  // hash of the producer state
	groupsCheckedAt  record.Offset           // for __consumer_offsets, the log end when CheckGroups last checked it
}

// truncation is a Truncate or Reset job, with the leader epoch in which it was submitted.
type truncation struct {
	job        job.Job
	epoch      record.LeaderEpoch
	wasCorrupt bool // the log was corrupt at that time
}

// index is the node's position in Checker.nodes.
func (n *nodeState) index() int { return int(n.id) - 1 }

// modelsAreCurrent reports whether the node's replica models describe its logs. After an unreported data
// loss they may be outdated, unless the files were altered, in which case rebuildModel has replaced them.
func (n *nodeState) modelsAreCurrent() bool { return n.dataLoss == noUnreportedLoss || n.altered }

// replica returns the state of the node's replica of a log, and creates it if there is none.
func (n *nodeState) replica(id storage.LogID) *replicaState {
	l := n.replicas[id]
	if l == nil {
		l = &replicaState{corruptionEpoch: -1}
		n.replicas[id] = l
	}
	return l
}

// name returns the partition's name as clients know it.
func (l *replicaState) name(id storage.LogID) history.Partition {
	return history.Partition{Topic: l.topic, Index: id.Partition}
}

// Step runs the cheap checks after an event, on those of a node's partitions that have changed. It finds
// them by comparing each status with the one at the same position in the previous call.
func (c *Checker) Step(nodeIndex int, table *partition.Table) {
	node := c.nodes[nodeIndex]
	i := 0
	table.Glances(func(status partition.Glance) {
		if i == len(node.lastStatuses) {
			node.lastStatuses = append(node.lastStatuses, partition.Glance{})
		}
		// In a cluster of one node, the high watermark must always cover what clients have seen, so partitions are
		// checked even if unchanged. The many empty internal partitions are exempt.
		alwaysChecked := c.isSingleNode() && (status.LogEnd > 0 || !metadata.IsInternal(status.Topic))
		if alwaysChecked || !sameStatus(&node.lastStatuses[i], &status) {
			node.lastStatuses[i] = status
			c.checkReplica(node, status)
		}
		i++
	})
}

// Track makes a node's table of partitions report each one that an event touches, for Touched.
func (c *Checker) Track(nodeIndex int, table *partition.Table) {
	node := c.nodes[nodeIndex]
	table.Touched = func(id storage.LogID) { node.touched = append(node.touched, id) }
}

// Touched is Step for only the partitions that a tracked table has touched since the last call.
func (c *Checker) Touched(nodeIndex int, table *partition.Table) {
	node := c.nodes[nodeIndex]
	for _, id := range node.touched {
		if status, ok := table.Glance(id); ok {
			c.checkReplica(node, status)
		}
	}
	node.touched = node.touched[:0]
}

// sameStatus reports whether a partition's status is unchanged. Epochs changes only with
// the log's start or end, so it is not compared.
func sameStatus(a, b *partition.Glance) bool {
	return a.Log == b.Log && a.Dir == b.Dir && a.View == b.View &&
		a.LeaderEpoch == b.LeaderEpoch && a.Leads == b.Leads &&
		a.LogStart == b.LogStart && a.LastStable == b.LastStable && a.HighWatermark == b.HighWatermark &&
		a.OnDisk == b.OnDisk && a.LogEnd == b.LogEnd &&
		a.Damage == b.Damage && a.Repairing == b.Repairing
}

// CheckAllPartitions runs the checks of Step on all of a node's partitions, and also the expensive ones:
// producer state and delayed fetches.
func (c *Checker) CheckAllPartitions(nodeIndex int, table *partition.Table) {
	node := c.nodes[nodeIndex]
	for _, status := range table.Status() {
		c.checkReplica(node, status.Glance)
		if status.Damage == nil {
			replica := node.replica(status.Log)
			replica.hashedAt = status.OnDisk
			replica.producerHash = status.ProducerHash
			c.checkProducerState(node, replica, status.Log, status.OnDisk, status.ProducerHash)
		}
	}
	c.checkDelayedFetches(node, table)
}

// checkReplica checks a replica's status against its previous one and the models, and then stores it as
// the previous one.
func (c *Checker) checkReplica(node *nodeState, status partition.Glance) {
	p := history.Partition{Topic: status.Topic, Index: status.Log.Partition}
	// Get the replica's state. It follows the replica if that is now in another directory.
	replica := c.relocate(node, status.Log, status.Dir)
	if !replica.seenOpen {
		replica.seenOpen = true
		node.noteLongerCopies(status.Log, status.Dir, status.View.End())
	}
	if replica.topic == "" {
		replica.topic = status.Topic
		// A replica of a deleted topic may open late, as in the trash, when the name belongs to a newer topic.
		if owner, ok := c.newestImage.Topic(p.Topic); !ok || owner.ID != c.logIDs[p].Topic {
			c.logIDs[p] = status.Log
		}
	}
	if status.Repairing {
		replica.foundCorruption = ""
	}

	if status.Damage != nil {
		replica.corrupt = true
		c.handleCorruptionReport(node, status.Log, p, status.Damage.Error())
		if !replica.modelInvalid { // otherwise the model does not describe this log, which is not served
			c.observeHighWatermark(node, replica, status, p, status.LeaderEpoch == replica.epoch)
		}
		return
	}
	c.checkStatus(node, replica, status, p)

	replica.corrupt = false
	sameEpoch := status.LeaderEpoch == replica.epoch
	if !sameEpoch {
		replica.isLeader = false
	}
	replica.logStart, replica.logEnd = c.localStart(status), status.LogEnd
	replica.epoch = status.LeaderEpoch
	if status.Leads && !replica.isLeader {
		replica.isLeader = true
		c.checkNewLeader(node, replica, status.Log, p)
		c.checkEarlierProducers(node, status.Log)
	}
	c.observeHighWatermark(node, replica, status, p, sameEpoch)
	c.checkLastStable(node, status)
}

// checkStatus checks the status of a replica that reports no corruption: its offsets and epochs must be
// consistent, and must not go back.
func (c *Checker) checkStatus(node *nodeState, replica *replicaState, status partition.Glance, p history.Partition) {
	localStart := c.localStart(status)
	switch {
	// Once a job has found corruption, the node must repair the log or take it out of service.
	case replica.foundCorruption != "":
		c.Violate("corrupt logs are not served", "%s on node %d: %s", p, node.id, replica.foundCorruption)
	case localStart > status.HighWatermark || status.HighWatermark > status.OnDisk || status.OnDisk > status.LogEnd:
		c.Violate("order of offsets", "%s: log start %d, high watermark %d, on disk %d, log end %d",
			p, status.LogStart, status.HighWatermark, status.OnDisk, status.LogEnd)
	// The view may end after OnDisk, because it covers all appends that were written to disk together.
	case len(replica.truncations) == 0 && (c.knownLogStart(node, status) != status.LogStart || status.View.End() < status.OnDisk):
		c.Violate("the node and its store agree", "%s: log start %d, on disk %d, in the store %d to %d",
			p, status.LogStart, status.OnDisk, status.View.Start(), status.View.End())
	case status.HighWatermark < replica.highWatermark:
		c.Violate("high watermark is monotonic", "%s on node %d: from %d to %d", p, node.id, replica.highWatermark, status.HighWatermark)
	case localStart < replica.logStart:
		c.Violate("log start offset is monotonic", "%s: from %d to %d", p, replica.logStart, localStart)
	case status.LeaderEpoch < replica.epoch:
		c.Violate("leader epoch is monotonic", "%s: from %d to %d", p, replica.epoch, status.LeaderEpoch)
	}
	if acked := c.clientLog(p).observedEnd; c.isSingleNode() && !c.unsyncedAllowed[p] && status.HighWatermark < acked {
		c.Violate("clients see only committed records", "%s: high watermark is %d, clients know of %d", p, status.HighWatermark, acked)
	}
	for i := 1; i < len(status.Epochs); i++ {
		if a, b := status.Epochs[i-1], status.Epochs[i]; a.Epoch >= b.Epoch || a.Start >= b.Start {
			c.Violate("epochs ascend", "%s: %v", p, status.Epochs)
		}
	}
}

// observeHighWatermark records a replica's high watermark and, if it has advanced, checks the records
// below it. Unless sameEpoch is set, it may have advanced in the previous leader epoch. An advance is
// left for a later call while a truncation is pending, because the model still has the old log.
func (c *Checker) observeHighWatermark(node *nodeState, replica *replicaState, status partition.Glance, p history.Partition, sameEpoch bool) {
	// A node may apply its own unclean election and that of its successor in one step. The checker then
	// never saw it lead, and has no committed batches for that era. The high watermark may come from that
	// era, so it is recorded without a check.
	model := c.partitionModel(status.Log)
	if !sameEpoch && model.electedBetween(node.id, replica.era, model.eraOf(replica.epoch)) {
		assert.Reached("checker: unclean leader replaced before it was seen to lead")
		replica.highWatermark = status.HighWatermark
		return
	}
	if status.HighWatermark > replica.highWatermark && len(replica.truncations) == 0 {
		if status.HighWatermark > replica.maxHighWatermark && sameEpoch { // it came from the leader of this epoch
			const mayTruncateAgain = false
			replica.enterEra(model, replica.epoch, replica.log.end(), mayTruncateAgain)
		}
		replica.highWatermark = status.HighWatermark
		replica.maxHighWatermark = max(replica.maxHighWatermark, status.HighWatermark)
		c.advanceCommitted(node, replica, status.Log, p)
	}
}

// handleCorruptionReport handles a node's report that a log is corrupt. That is a violation unless an injected fault
// explains it: corrupted bytes, altered files or read errors.
//
// A single node has no other copy to repair the log from, so the partition is added to Damage. In a cluster
// the corruption counts as a data loss of this node.
func (c *Checker) handleCorruptionReport(node *nodeState, id storage.LogID, p history.Partition, problem string) {
	c.noteLostReplica(node, id)
	if part, ok := c.newestImage.Partition(id.Topic, p.Index); ok {
		node.replica(id).corruptionEpoch = part.Epoch
	}
	if !c.excusesCorruption(node, id) {
		if c.Exempt.Excuses(exempt.Node(node.id), exempt.ReadError) {
			return // only a transient read error explains the report, so no data is lost
		}
		c.Violate("no spurious corruption", "%s: %s", p, problem)
	}
	if c.isSingleNode() {
		c.Damage[p] = problem
		c.Exempt.Grant(exempt.Unrepairable, exempt.Partition(p))
	} else {
		node.dataLoss = lostWhileRunning
		c.Losses++
	}
}

// noteLostReplica is called when a node loses a log. It sets c.Gone if that was the partition's last
// electable copy.
func (c *Checker) noteLostReplica(node *nodeState, id storage.LogID) {
	if !c.isSingleNode() && c.noIntactCandidate(node, id) {
		c.Gone = true
		c.Exempt.Grant(exempt.LastCopyLost, exempt.Partition(node.replica(id).name(id)))
	}
}

// noIntactCandidate is called when an ISR or ELR member loses a log. It reports whether the partition
// has other such members, but none with an intact copy. That happens when faults hit several replicas
// before the controller has learned of any. It returns false if the node is not a member, or if an unclean
// election can replace it.
func (c *Checker) noIntactCandidate(node *nodeState, id storage.LogID) bool {
	part, ok := c.newestImage.Partition(id.Topic, id.Partition)
	if c.uncleanAllowed[history.Partition{Topic: node.replica(id).topic, Index: id.Partition}] {
		return false
	}
	if !ok || !slices.Contains(part.ISR, node.id) && !slices.Contains(part.ELR, node.id) {
		return false
	}
	others := 0
	for _, member := range slices.Concat(part.ISR, part.ELR) {
		other := c.nodes[member-1]
		replica := other.replica(id)
		if other == node {
			continue
		}
		// Another member is intact if it has all committed records, is not corrupt now, and has not
		// reported corruption in the current partition epoch.
		era := c.partitionModel(id).newestEra()
		if replica.hasCommitted(era, era.highWatermark) && !replica.corrupt && replica.corruptionEpoch != part.Epoch {
			return false
		}
		others++
	}
	return others > 0
}

// JobSubmitted must be called for each disk job that a node submits. It checks that the job is allowed, and
// records it as pending in the replica's model.
func (c *Checker) JobSubmitted(nodeIndex int, j job.Job) {
	node := c.nodes[nodeIndex]
	dir, j := job.Unwrap(j)
	if d, ok := j.(job.Delete); ok {
		delete(node.recoveredLogs, logInDir{dir, d.Log})
	}
	// Ignore a job for a log outside the replica's directory, such as the source of a finished move.
	modelled := c.trackSubmission(node, dir, j)
	if !modelled {
		return
	}
	switch j := j.(type) {
	case job.Split:
		node.replica(j.Log).pendingSplits++
	case job.Append:
		c.checkAppend(node, j)
	case job.Compact:
		c.checkCompaction(node, j.Log, j)
	case job.Swap:
		c.checkCompaction(node, j.Log, j)
	case job.Roll, job.Upgrade, job.CopyTail, job.FindExpired: // these need the feature level of cleanup
		c.checkCleanupLevel(node, j)
	case job.Truncate:
		replica := node.replica(j.Log)
		c.checkTruncation(node, j.Log, j.End)
		replica.truncations = append(replica.truncations, truncation{j, replica.epoch, replica.corrupt})
	case job.Reset:
		replica := node.replica(j.Log)
		replica.truncations = append(replica.truncations, truncation{j, replica.epoch, replica.corrupt})
		replica.foundCorruption = ""
		c.noteLocalStart(j.Log, j.Start)
	case job.RaiseStart:
		replica := node.replica(j.Log)
		replica.log.pendingStarts = append(replica.log.pendingStarts, j.Start)
		c.checkRaiseStart(node, j)
		c.noteLocalStart(j.Log, j.Start)
	case job.Delete:
		replica := node.replica(j.Log)
		replica.deleting = true
		replica.isLeader = false
		replica.foundCorruption = ""
		replica.highWatermark, replica.logStart, replica.epoch = 0, 0, 0 // another replica of the same log may follow
	}
}

// JobDone must be called with each job's result, before the node receives it. It records any corruption that
// the job has found, and applies the job to the replica's model.
func (c *Checker) JobDone(nodeIndex int, result job.Result) {
	node := c.nodes[nodeIndex]
	// Ignore a job for a log outside the replica's directory.
	modelled := c.trackResult(node, &result)
	if !modelled {
		return
	}

	// If a job has found corruption, the node must take the log out of service or start a repair.
	// noteCorruption records the finding so that checkReplica can verify that. The jobs listed by name are
	// exempt.
	switch result.Job.(type) {
	case job.ReadBatches: // it reads for a move between directories, which may have been cancelled
	case job.Scrub: // the background scan for corruption; it may leave a corrupt log in service
		if isCorruption(result.Err) && !c.Exempt.Excuses(exempt.Node(node.id), exempt.CorruptFile, exempt.AlteredFiles, exempt.DroppedPages) {
			c.Violate("the scrub reports only real corruption", "node %d: %v", node.id, result.Err)
		}
	case job.Inspect, job.ReadCopy, job.Patch, job.SwapRewrite: // the steps of a repair
		c.checkRepairResult(node, result)
	default:
		node.noteCorruption(result)
	}
	if result.Err != nil {
		node.lastStatuses = node.lastStatuses[:0] // the failure may change its status, so check everything again
	}
	c.applyResult(node, result)
}

// isCorruption reports whether a job's error says that a file is corrupt.
func isCorruption(err error) bool { return errors.As(err, new(*storage.DamageError)) }

// isInDoubt reports whether a job failed in a way that may still have changed the disk. The errors excluded
// here leave the log unchanged.
func isInDoubt(err error) bool {
	return err != nil && !isCorruption(err) &&
		!errors.Is(err, storage.ErrNoSpace) && !errors.Is(err, storage.ErrNotNext) && !errors.Is(err, storage.ErrUnread)
}

// applyAppend applies the result of an append to the replica's model.
func (c *Checker) applyAppend(node *nodeState, j job.Append, result job.Result) {
	replica := node.replica(j.Log)
	// The model holds batches as their leaders wrote them. rewritten is set if a follower has fetched compacted ones.
	var rewritten bool
	j.Batches, rewritten = c.originalBatches(node, j)
	// The batches are readable but not synced. The final result follows later.
	if result.Early {
		replica.log.markVisible(j.Batches)
		return
	}
	if result.Err != nil {
		inDoubt := isInDoubt(result.Err)
		wasVisible := replica.log.failAppend(j.Batches, inDoubt)
		if wasVisible && !inDoubt {
			c.Violate("appends visible to followers are not rejected", "%s on node %d: %v", replica.topic, node.id, j)
		}
		return
	}
	first := len(replica.log.entries)
	contiguous := replica.log.completeAppend(j.Batches)
	if !contiguous {
		c.Violate("appends are contiguous", "%s on node %d: %v, its log ends at %d", replica.topic, node.id, j, replica.log.end())
		return
	}
	c.checkLogMatching(node, j.Log, replica, first)
	c.checkGreatestTimestamp(node, j.Log, result.View)
	if rewritten {
		c.auditFiles(node, j.Log, result.View)
	}
}

// applyResult applies a job's result to the models.
func (c *Checker) applyResult(node *nodeState, result job.Result) {
	inDoubt := isInDoubt(result.Err)
	switch j := result.Job.(type) {
	case job.Append:
		c.applyAppend(node, j, result)
	case job.Space: // a measurement of the disk's free space
		if result.Err == nil {
			node.dirs[result.Dir].belowReserve = result.Space.Total > 0 && result.Space.Free < c.Host.ReserveBytes
			// Below twice its reserve a node may expire parts of segments. A workload may have raised the
			// reserve by up to reserveChangeBytes.
			isLow := result.Space.Total > 0 && result.Space.Free/2 < c.Host.ReserveBytes+reserveChangeBytes
			if isLow {
				c.Exempt.Grant(exempt.LowSpace, exempt.Node(node.id))
			}
			if isLow || result.Space.Free < result.Space.Total/20 {
				c.Exempt.Grant(exempt.TrashEviction, exempt.Node(node.id))
			}
		}
	case job.Flush:
		if result.Err == nil {
			node.markFlushed(result.Dir)
		}
	case job.Swap:
		if result.Err == nil {
			c.checkSwap(node, j.Log, result.View)
		}
	case job.Split:
		replica := node.replica(j.Log)
		replica.pendingSplits = max(replica.pendingSplits-1, 0)
		if result.Err == nil {
			c.checkSwap(node, j.Log, result.View)
		}
	case job.Truncate:
		epoch := node.replica(j.Log).finishTruncation(inDoubt)
		if result.Err == nil {
			c.applyTruncation(node, j.Log, result.View.End(), epoch)
			node.replica(j.Log).wasTruncated = true
			c.checkGreatestTimestamp(node, j.Log, result.View)
			c.checkSegments(node, j.Log, result.View)
		}
	case job.Reset:
		epoch := node.replica(j.Log).finishTruncation(inDoubt)
		if result.Err == nil {
			c.applyReset(node, j, epoch)
		}
	case job.RaiseStart:
		replica := node.replica(j.Log)
		// A start offset that is in doubt stays pending, because recovery may find it.
		if !inDoubt {
			replica.log.pendingStarts = slices.DeleteFunc(replica.log.pendingStarts, func(o record.Offset) bool { return o == j.Start })
		}
		if errors.Is(result.Err, storage.ErrNoSpace) && !replica.isLeader {
			assert.Reached("checker: follower has no space to delete records")
		}
		if result.Err == nil && result.View.Start() > replica.log.start {
			c.applyRaisedStart(node, j.Log, result.View.Start())
		}
	case job.Delete:
		if result.Err == nil {
			node.replica(j.Log).applyDeletion()
		}
	}
}

// markFlushed records that a power loss can no longer take any completed append in a directory.
func (n *nodeState) markFlushed(dir job.Dir) {
	for _, l := range n.replicas { //pawl:unordered entries are independent
		if l.dir == dir {
			l.log.markFlushed()
		}
	}
}

// noteCorruption records corruption that a job has found.
func (n *nodeState) noteCorruption(result job.Result) {
	var corruption *storage.DamageError
	if !errors.As(result.Err, &corruption) {
		return
	}
	for id, l := range n.replicas { //pawl:unordered at most one log matches
		if isLogFile(corruption.File, id) {
			l.foundCorruption = corruption.Error()
		}
	}
}

func isLogFile(file string, id storage.LogID) bool {
	return strings.HasPrefix(file, "logs/"+id.String()+".")
}

// finishTruncation returns the epoch of the oldest pending truncation, and removes it unless
// its result is in doubt.
func (l *replicaState) finishTruncation(inDoubt bool) record.LeaderEpoch {
	epoch := l.truncations[0].epoch
	if !inDoubt {
		l.truncations = l.truncations[1:]
	}
	return epoch
}

// ProcessExited records that a node's process has exited.
func (c *Checker) ProcessExited(nodeIndex int) {
	node := c.nodes[nodeIndex]
	c.Exempt.Revoke(node.id, exempt.DroppedPages)
	node.imageOffset = 0
	node.lastStatuses = node.lastStatuses[:0]
	node.recovering = true
	for i := range node.dirs {
		node.dirs[i].belowReserve = false
	}
	clear(node.unmodelledJobs)
	clear(node.recoveredLogs)
	if node.dataLoss == lostWhileRunning {
		node.dataLoss = lostUnreported
	}
	for _, replica := range node.replicas { //pawl:unordered entries are independent
		replica.isLeader = false
		replica.corruptAtExit = replica.corrupt
		replica.corrupt = false
		replica.foundCorruption = ""
		replica.outstandingJobs = 0
		replica.imported = nil
		replica.seenOpen = false
		// In a cluster these need to be monotonic only within one process.
		if !c.isSingleNode() {
			replica.highWatermark, replica.epoch = 0, 0
		}
	}
}

// Wiped records that a node's disk was replaced with an empty one.
func (c *Checker) Wiped(nodeIndex int) {
	node := c.nodes[nodeIndex]
	for id := range node.replicas { //pawl:unordered tests for existence
		c.noteLostReplica(node, id)
	}
	node.replicas = map[storage.LogID]*replicaState{}
	node.dataLoss = lostUnreported
	node.altered = false
	c.Exempt.Revoke(node.id, exempt.CorruptFile, exempt.AlteredFiles, exempt.ReadError)
	c.Losses++
}

// Unsynced records that a node may have lost its unsynced writes, by a power loss or a
// failed sync.
func (c *Checker) Unsynced(nodeIndex int) {
	for i := range maxDirs {
		c.nodes[nodeIndex].dirs[i].unsyncedMayBeLost = true
	}
}

// allowTailLoss shortens the model to a recovered log end, if lost unsynced writes explain
// the difference.
func (c *Checker) allowTailLoss(node *nodeState, replica *replicaState, end record.Offset) {
	if !node.dirs[replica.dir].unsyncedMayBeLost {
		return
	}
	dropped := replica.log.dropUnsynced(end)
	if dropped {
		c.Shortened++
		replica.tailLost, node.tailLost = true, true
		replica.highWatermark, replica.maxHighWatermark = min(replica.highWatermark, end), min(replica.maxHighWatermark, end)
		if replica.hashedAt > end {
			replica.hashedAt = -1
		}
	}
}

// NodeServing records that a node is serving, so the controller knows of its restart. Its earlier losses no
// longer excuse anything, unless it serves with metadata from before the recovery of a lost quorum.
func (c *Checker) NodeServing(nodeIndex int) {
	node := c.nodes[nodeIndex]
	node.tailLost = false
	if node.dataLoss == lostUnreported && !c.BeforeRecovery(node.imageOffset) {
		node.dataLoss = noUnreportedLoss
	}
}

// Recovered checks what a node found on its disk. clean means that the previous process
// shut down cleanly, and stopping that it had begun to.
func (c *Checker) Recovered(nodeIndex int, recovered *storage.Recovered, clean, stopping bool) {
	c.DirRecovered(nodeIndex, 0, recovered, clean, stopping)
}

// DirRecovered is Recovered for one of several disks. It compares each recovered log with its model, and
// then updates the model with what the pending jobs of the previous process turn out to have done.
func (c *Checker) DirRecovered(nodeIndex int, dir job.Dir, recovered *storage.Recovered, clean, stopping bool) {
	node := c.nodes[nodeIndex]
	state := &node.dirs[dir]
	if node.recovering {
		clear(node.longerCopies)
	}
	node.usedDirs = max(node.usedDirs, int(dir)+1)
	if recovered.Clean && !clean && !stopping {
		c.Violate("unclean shutdown is detected", "the store reports a clean shutdown")
	}
	clean = clean && !state.logUnread // with an unread log, shutdown writes no clean marker
	state.logUnread = slices.ContainsFunc(recovered.Logs, func(log storage.RecoveredLog) bool { return log.Unread })

	for i := range recovered.Logs {
		log := &recovered.Logs[i]
		if node.replicas[log.ID] == nil { // an unknown log, as when a fault has rolled the disk back
			replica := node.replica(log.ID)
			replica.modelInvalid = node.altered
			replica.dir = dir
		}
		// Remember every log, but check only those in their replica's directory.
		node.recoveredLogs[logInDir{dir, log.ID}] = log
		if node.replica(log.ID).dir == dir {
			c.checkRecoveredLog(node, log)
		}
	}
	c.checkMissingLogs(node, dir, recovered)

	// The start is unclean if any directory of this process says so. An empty directory other than the
	// first does not count.
	earlierDirUnclean := !node.recovering && node.uncleanStart
	thisDirUnclean := !recovered.Clean && (dir == 0 || !recovered.Missing)
	node.uncleanStart = earlierDirUnclean || thisDirUnclean
	node.recovering = false
	state.unsyncedMayBeLost = false
	if clean && !recovered.Clean && !c.Exempt.Excuses(exempt.Node(node.id), exempt.CorruptFile, exempt.AlteredFiles) {
		c.Violate("clean shutdown is detected", "the store reports an unclean shutdown")
	}
	// Groups counts the groups of writes that recovery has replayed from the journal (the write-ahead log).
	if clean && recovered.Groups > 0 && !c.Exempt.Excuses(exempt.Node(node.id), exempt.CorruptFile, exempt.AlteredFiles) {
		c.Violate("a clean start replays nothing", "%d groups of %d bytes", recovered.Groups, recovered.Bytes)
	}
}

// checkRecoveredLog compares a log that recovery has found with its replica's model, and updates the model.
func (c *Checker) checkRecoveredLog(node *nodeState, log *storage.RecoveredLog) {
	replica := node.replica(log.ID)
	end := log.View.End()
	replica.corruptAtExit = false
	replica.wasTruncated = false
	p := history.Partition{Topic: replica.topic, Index: log.ID.Partition}
	if log.Damage != nil {
		c.handleCorruptionReport(node, log.ID, p, log.Damage.Error())
		// The loss precedes this process, so it counts as reported once this process serves.
		if node.dataLoss == lostWhileRunning {
			node.dataLoss = lostUnreported
		}
	}

	// Skip the checks of a corrupt log, unless its offsets are still valid. They are if the log only
	// lacks bytes that a repair can restore (Incomplete), or if its files were altered and it was
	// rebuilt from the intact batches without a hole (Prefix).
	mark, _ := log.SalvageMark()
	offsetsAreValid := log.Damage == nil || log.Incomplete || mark.Prefix && replica.modelInvalid
	if !offsetsAreValid {
		if !log.Unread { // Unread means an I/O error, after which the next process may find the whole log
			replica.log.truncate(end)
		}
		replica.truncations = nil
		return
	}
	if replica.modelInvalid { // the files were altered
		c.rebuildModel(node, log.ID, log.View)
		c.checkLogMatching(node, log.ID, replica, 0)
	}

	if acked := c.clientLog(p).observedEnd; c.isSingleNode() && !c.unsyncedAllowed[p] && end < acked {
		c.Violate("acknowledged records survive a crash", "%s: log end is %d, acknowledged is %d", p, end, acked)
	}
	c.applyPendingJobs(node, log.ID, log.View.Start(), end)
	c.allowTailLoss(node, replica, end)
	if end < replica.maxHighWatermark {
		c.Violate("committed records survive a crash", "%s: log end is %d, high watermark was %d", p, end, replica.maxHighWatermark)
	}
	first := len(replica.log.entries)
	if problem := replica.log.applyRecovery(log.View.Start(), end); problem != "" {
		c.Violate("synced records survive a crash", "%s on node %d: %s", p, node.id, problem)
	}
	c.checkLogMatching(node, log.ID, replica, first)
	if log.View.Start() > replica.log.start {
		c.applyRaisedStart(node, log.ID, log.View.Start())
	}
	c.auditFiles(node, log.ID, log.View)
	c.checkSegments(node, log.ID, log.View)

	c.checkReplayedProducers(replica, log, p)
}

// checkReplayedProducers replays the producer state of a recovered log. If the log ends where the live state was
// last hashed, the replay must give that hash.
func (c *Checker) checkReplayedProducers(replica *replicaState, log *storage.RecoveredLog, p history.Partition) {
	end := log.View.End()
	hash, err := partition.ReplayedHash(log)
	switch {
	case err != nil:
		c.Violate("producer state can be replayed", "%s: %v", p, err)
	case end == replica.hashedAt && hash != replica.producerHash && end > 0 && !c.Exempt.Excuses(exempt.Partition(p), exempt.ProducerExpiry):
		c.Violate("replayed producer state matches live state", "%s at %d: %#x, was %#x", p, end, hash, replica.producerHash)
	}
}

// applyReset checks a Reset job, which empties a log and restarts it at j.Start, and applies it to the model.
// epoch is the leader epoch in which the job was submitted.
func (c *Checker) applyReset(node *nodeState, j job.Reset, epoch record.LeaderEpoch) {
	replica := node.replica(j.Log)
	deletable := c.deletableOffset(replica.name(j.Log))
	if j.Start > max(deletable, c.uploadedEnd(j.Log)) {
		c.Violate("no unrequested deletion", "%s on node %d: reset to %d, but deletion was requested only below %d",
			replica.name(j.Log), node.id, j.Start, deletable)
	}
	// A follower of a compacted or restored log may have to discard committed records and copy them again.
	// checkElectable, below, verifies that it is outside the ISR and ELR.
	model := c.partitionModel(j.Log)
	cleanupLog := c.cleanupModel(j.Log)
	mayRecopyCompacted := cleanupLog != nil && cleanupLog.MayNeedRecopy(replica.log.end())
	if !mayRecopyCompacted && !model.mayRecopyRestored(replica, epoch) {
		c.checkDroppedTail(node, j.Log, j.Start, epoch) // the leader has deleted the earlier records
	}
	replica.log = logModel{start: j.Start, origin: j.Start}
	switch {
	case j.Snapshot != "": // the job brings the producer state of the earlier records
		replica.log.earlierProducers = producersReceived
		replica.log.producersCompleteAt = model.newestEra().highWatermark
	case j.Start > deletable: // earlier records remain in the object store
		replica.log.earlierProducers = producersAwaited
	default:
		c.clientLog(replica.name(j.Log)).replicaRebuilt = true
	}
	replica.modelInvalid = false
	replica.era = model.eraOf(epoch)
	replica.log.continueCommitted(model.eras[replica.era].committed)
	replica.highWatermark, replica.maxHighWatermark, replica.logStart = 0, 0, 0
	replica.hashedAt = -1
	c.checkElectable(j.Log, replica.name(j.Log))
}

// applyPendingJobs applies to the model the truncations and deletion that a recovered log
// shows to have happened, although the previous process never got their results.
func (c *Checker) applyPendingJobs(node *nodeState, id storage.LogID, start, end record.Offset) {
	replica := node.replica(id)
	for _, pending := range replica.truncations {
		// Judge the job by the log's state when it was submitted: a corrupt log may drop anything. The
		// recovered end offset shows whether the job took effect.
		replica.corrupt = pending.wasCorrupt
		switch j := pending.job.(type) {
		case job.Truncate:
			if end < replica.log.end() && end >= j.End {
				c.applyTruncation(node, id, end, pending.epoch)
			}
		case job.Reset:
			if end < replica.log.end() || end == j.Start {
				c.applyReset(node, j, pending.epoch)
			}
		}
	}
	replica.truncations = nil
	replica.corrupt = false
	if replica.deleting && !replica.log.matchesRecovered(start, end) {
		replica.applyDeletion()
	}
	replica.deleting, replica.pendingSplits = false, 0
}

// applyDeletion clears the model of a deleted log. Appends in flight belong to its successor.
func (l *replicaState) applyDeletion() {
	l.log = logModel{inFlight: l.log.inFlight}
	l.maxHighWatermark = 0
	l.hashedAt = -1
	l.deleting = false
}

// checkMissingLogs checks the modelled logs of a directory that recovery did not find, and clears their
// models. On a single node it also checks that no partition with acknowledged records is missing.
func (c *Checker) checkMissingLogs(node *nodeState, dir job.Dir, recovered *storage.Recovered) {
	found := map[storage.LogID]bool{}
	for i := range recovered.Logs {
		found[recovered.Logs[i].ID] = true
	}
	for id, replica := range node.replicas { //pawl:unordered any of them is a violation
		if found[id] || replica.dir != dir {
			continue
		}
		c.allowTailLoss(node, replica, 0)
		// A log that has held synced records may be missing only if it was being deleted, or if a fault has wiped
		// or altered the node's files.
		hadRecords := len(replica.log.entries)+int(replica.log.start) > 0
		explainedByFault := node.dataLoss != noUnreportedLoss || replica.modelInvalid
		if hadRecords && !replica.deleting && !explainedByFault {
			c.Violate("synced records survive a crash", "%s on node %d is gone; its end was %d", replica.name(id), node.id, replica.log.end())
		}
		replica.modelInvalid = false
		replica.logStart = 0
		replica.truncations = nil // its pending jobs no longer matter
		replica.applyDeletion()
		replica.log.inFlight = nil // submitted by the previous process
	}
	if c.isSingleNode() {
		c.checkAcknowledgedLogsExist(node, dir, recovered)
	}
}

// checkAcknowledgedLogsExist checks that a single node has recovered each partition of a directory in which
// clients have seen records.
func (c *Checker) checkAcknowledgedLogsExist(node *nodeState, dir job.Dir, recovered *storage.Recovered) {
	for _, p := range slices.SortedFunc(maps.Keys(c.clientLogs), history.Partition.Compare) { //pawl:total-order keys of a map are unique
		present := slices.ContainsFunc(recovered.Logs, func(log storage.RecoveredLog) bool {
			return log.ID.Partition == p.Index && node.replica(log.ID).topic == p.Topic
		})
		acked := c.clientLogs[p].observedEnd
		if acked > 0 && !present && node.replica(c.logIDs[p]).dir == dir && !c.unsyncedAllowed[p] && !c.Exempt.Excuses(exempt.Partition(p), exempt.Unrepairable) {
			c.Violate("acknowledged records survive a crash", "%s is gone; acknowledged was %d", p, acked)
		}
	}
}
