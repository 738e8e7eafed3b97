package replication

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage"
)

// statusChecker checks the status that a running node reports for each replica, and shows changes to the other checkers.
type statusChecker struct {
	*clusterModel
	cleanup *cleanupChecker
	clients *clientChecker
	commits *commitChecker
	faults  *faultTracker
	jobs    *jobChecker
	tiers   *tierChecker
	// onStatus, if set, sees each status once the models reflect it.
	onStatus func(*replicaState, *partition.Summary)
}

// Step runs the cheap checks after an event, on those of a node's partitions that have changed. It finds
// them by comparing each status with the one at the same position in the previous call.
func (c *statusChecker) Step(nodeIndex int, table *partition.Table) {
	node := c.nodes[nodeIndex]
	i := 0
	table.Summaries(func(status partition.Summary) {
		if i == len(node.lastStatuses) {
			node.lastStatuses = append(node.lastStatuses, partition.Summary{})
		}
		// What clients know can change while the status does not.
		clientsAhead := c.isSingleNode() && status.HighWatermark < c.clients.Known(history.Partition{Topic: status.Topic, Index: status.Log.Partition})
		if clientsAhead || !sameStatus(&node.lastStatuses[i], &status) {
			node.lastStatuses[i] = status
			c.checkReplica(node, &node.lastStatuses[i])
		}
		i++
	})
}

// Track makes a node's table of partitions report each one that an event touches, for Touched.
func (c *statusChecker) Track(nodeIndex int, table *partition.Table) {
	node := c.nodes[nodeIndex]
	table.Touched = func(id storage.LogID) { node.touched = append(node.touched, id) }
}

// Touched is Step for only the partitions that a tracked table has touched since the last call.
func (c *statusChecker) Touched(nodeIndex int, table *partition.Table) {
	node := c.nodes[nodeIndex]
	for _, id := range node.touched {
		if status, ok := table.Summary(id); ok {
			c.checkReplica(node, &status)
		}
	}
	node.touched = node.touched[:0]
}

// sameStatus reports whether a partition's status is unchanged. Epochs changes only with
// the log's start or end, so it is not compared.
func sameStatus(a, b *partition.Summary) bool {
	return a.Log == b.Log && a.Dir == b.Dir && a.View == b.View &&
		a.LeaderEpoch == b.LeaderEpoch && a.Leads == b.Leads && a.Settled == b.Settled &&
		a.LogStart == b.LogStart && a.LastStable == b.LastStable && a.HighWatermark == b.HighWatermark &&
		a.OnDisk == b.OnDisk && a.LogEnd == b.LogEnd &&
		a.Corruption == b.Corruption && a.Repairing == b.Repairing
}

// CheckAllPartitions runs the checks of Step on all of a node's partitions, and also the expensive ones:
// producer state and delayed fetches.
func (c *statusChecker) CheckAllPartitions(nodeIndex int, table *partition.Table) {
	node := c.nodes[nodeIndex]
	for _, status := range table.Status() {
		c.checkReplica(node, &status.Summary)
		c.checkWatermarkDue(node.replica(status.Log), table)
		if status.Corruption == nil {
			replica := node.replica(status.Log)
			replica.last.hashedAt = status.OnDisk
			replica.last.producerHash = status.ProducerHash
			c.commits.checkProducerState(replica, status.OnDisk, status.ProducerHash)
		}
	}
	c.checkDelayedFetches(node, table)
}

// checkReplica checks a replica's status against its previous one and the models, and then stores it as
// the previous one.
func (c *statusChecker) checkReplica(node *nodeState, status *partition.Summary) {
	p := history.Partition{Topic: status.Topic, Index: status.Log.Partition}
	replica := c.jobs.relocate(node, status.Log, status.Dir)
	replica.move.releasesJobs = false
	if !replica.process.seenOpen {
		replica.process.seenOpen = true
		if status.Topic == metadata.ConsumerOffsets {
			node.offsetsReplicas = append(node.offsetsReplicas, replica)
		}
		node.noteLongerCopies(status.Log, status.Dir, status.View.End())
	}
	if replica.topic == "" {
		replica.topic = status.Topic
		// A replica of a deleted topic may open late, as in the trash, when the name belongs to a newer topic.
		if owner, ok := c.meta.Newest().Topic(p.Topic); !ok || owner.ID != c.logIDs[p].Topic {
			c.logIDs[p] = status.Log
		}
	}
	c.noteUnsavedWatermark(replica, status)
	if status.Repairing {
		replica.process.foundCorruption = ""
	}
	if c.onStatus != nil {
		defer c.onStatus(replica, status)
	}

	if status.Corruption != nil {
		replica.process.corrupt, replica.process.settled = true, false
		if replica.awaitsJournal(status.Corruption) {
			return
		}
		c.faults.handleCorruptionReport(replica, status.Corruption.Error())
		if !replica.loss.modelInvalid { // otherwise the model does not describe this log, which is not served
			c.commits.observeHighWatermark(replica, status, status.LeaderEpoch == replica.last.epoch)
		}
		return
	}
	c.jobs.recovery.useSalvagedLog(replica)
	c.checkStatus(replica, status)
	c.cleanup.trackHeldAppends(replica, status.LogEnd)

	replica.process.corrupt, replica.process.settled = false, status.Leads && status.Settled
	sameEpoch := status.LeaderEpoch == replica.last.epoch
	if !sameEpoch {
		replica.process.isLeader = false
	}
	replica.last.logStart, replica.last.logEnd = c.tiers.localStart(status), status.LogEnd
	replica.last.epoch = status.LeaderEpoch
	if status.Leads && !replica.process.isLeader {
		replica.process.isLeader = true
		c.commits.checkNewLeader(replica)
		c.tiers.checkEarlierProducers(replica)
	}
	c.commits.observeHighWatermark(replica, status, sameEpoch)
	c.cleanup.checkLastStable(replica, status)
}

// checkStatus checks the status of a replica that reports no corruption: its offsets and epochs must be
// consistent, and must not go back.
func (c *statusChecker) checkStatus(replica *replicaState, status *partition.Summary) {
	node, p := replica.node, replica.name()
	localStart := c.tiers.localStart(status)
	switch {
	// Once a job has found corruption, the node must repair the log or take it out of service.
	case replica.process.foundCorruption != "":
		c.Violate("corrupt logs are not served", "%s on node %d: %s", p, node.id, replica.process.foundCorruption)
	case localStart > status.HighWatermark || status.HighWatermark > status.OnDisk || status.OnDisk > status.LogEnd:
		c.Violate("order of offsets", "%s: log start %d, high watermark %d, on disk %d, log end %d",
			p, status.LogStart, status.HighWatermark, status.OnDisk, status.LogEnd)
	// The view may end after OnDisk, because it covers all appends that were written to disk together.
	case len(replica.pending.truncations) == 0 && (c.tiers.knownLogStart(node, status) != status.LogStart || status.View.End() < status.OnDisk):
		c.Violate("the node and its store agree", "%s: log start %d, on disk %d, in the store %d to %d",
			p, status.LogStart, status.OnDisk, status.View.Start(), status.View.End())
	case status.HighWatermark < replica.last.highWatermark:
		c.Violate("high watermark is monotonic", "%s on node %d: from %d to %d", p, node.id, replica.last.highWatermark, status.HighWatermark)
	case localStart < replica.last.logStart:
		c.Violate("log start offset is monotonic", "%s: from %d to %d", p, replica.last.logStart, localStart)
	case status.LeaderEpoch == replica.last.epoch && replica.process.settled && !status.Settled:
		c.Violate("a leader stays readable within its epoch", "%s on node %d in epoch %d", p, node.id, status.LeaderEpoch)
	case status.LeaderEpoch < replica.last.epoch:
		c.Violate("leader epoch is monotonic", "%s: from %d to %d", p, replica.last.epoch, status.LeaderEpoch)
	}
	if c.isSingleNode() && status.HighWatermark < c.clients.Known(p) && !c.unsyncedAllowed[p] {
		c.Violate("clients see only committed records", "%s: high watermark is %d, clients know of %d",
			p, status.HighWatermark, c.clients.Known(p))
	}
	for i := 1; i < len(status.Epochs); i++ {
		if a, b := status.Epochs[i-1], status.Epochs[i]; a.Epoch >= b.Epoch || a.Start >= b.Start {
			c.Violate("epochs ascend", "%s: %v", p, status.Epochs)
		}
	}
}
