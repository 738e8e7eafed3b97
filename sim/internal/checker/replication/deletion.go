package replication

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file checks log start offsets. Records may disappear only after DeleteRecords, retention or an upload to
// tiered storage, and an acknowledged deletion must survive an election. The checks use four views of a partition:
//
//   - clientLog has what clients have requested and were told.
//   - partitionModel has the committed records. Its newest era is their history since the last unclean election.
//   - A replica's model (replica.log) has what that replica's disk must hold.
//   - Checker.Model returns the model of retention and compaction, or nil if the partition has none.

// Deleting is called before a client requests the deletion of the records below an offset. An offset of -1 means
// all committed records.
func (c *Checker) Deleting(p history.Partition, below record.Offset) {
	observed := c.clientLog(p)
	observed.deleteAllRequested = observed.deleteAllRequested || below < 0
	observed.deleteRequested = max(observed.deleteRequested, below)
	if cleanupLog := c.Model(p); cleanupLog != nil {
		cleanupLog.Deletable = max(cleanupLog.Deletable, below)
	}
}

// Deleted is called when a DeleteRecords response has given start as the log start offset. From now on no
// electable replica may start earlier.
func (c *Checker) Deleted(p history.Partition, start record.Offset) {
	observed := c.clientLog(p)
	observed.confirmedStart = max(observed.confirmedStart, start)
	if deletable := c.deletableOffset(p); start > deletable {
		c.Violate("no unrequested deletion", "%s: log start is %d, but deletion was requested only below %d", p, start, deletable)
	}
	c.checkElectableStarts(c.logIDs[p], p)
}

// Begins returns the highest log start offset acknowledged to a client. It returns 0 once clocks have drifted beyond
// the allowed bound, because reads may then be stale.
func (c *Checker) Begins(p history.Partition) record.Offset {
	if c.Exempt.Holds(exempt.Anywhere(), exempt.ClockDrift) {
		return 0
	}
	return c.clientLog(p).confirmedStart
}

// deletableOffset is the offset below which a client has requested deletion, or
// retention has expired the records.
func (c *Checker) deletableOffset(p history.Partition) record.Offset {
	if cleanupLog := c.Model(p); cleanupLog != nil {
		return cleanupLog.Deletable
	}
	observed := c.clientLog(p)
	if model := c.partitions[c.logIDs[p]]; observed.deleteAllRequested && model != nil {
		return max(observed.deleteRequested, model.newestEra().highWatermark)
	}
	return observed.deleteRequested
}

// checkElectableStarts checks that every ISR and ELR member has applied the acknowledged
// deletions.
func (c *Checker) checkElectableStarts(id storage.LogID, p history.Partition) {
	start := c.clientLog(p).confirmedStart
	part, ok := c.newestImage.Partition(id.Topic, id.Partition)
	if !ok || start == 0 {
		return
	}
	for _, member := range slices.Concat(part.ISR, part.ELR) {
		node := c.nodes[member-1]
		// A member is exempt if its model describes a log in another directory, if it has lost data that
		// the controller does not know of yet, if it restarted with altered files and so must not be
		// elected, or if its log is corrupt.
		replica := node.replica(id)
		mustNotBeElected := node.altered && slices.Contains(part.Restarted, member)
		skip := !c.modelApplies(node, part) || node.dataLoss != noUnreportedLoss || mustNotBeElected || replica.corrupt
		if actual := c.LogStart(node.index(), id); !skip && actual < start && !c.Exempt.Excuses(exempt.Partition(p), exempt.Unrepairable) {
			c.Violate("deleted records stay deleted", "%s: node %d is electable with log start %d, but clients saw log start %d; %v",
				p, member, actual, start, part)
		}
	}
}

// LogRange returns the start and end offsets of a node's log on disk. known is false if the
// log is corrupt.
func (c *Checker) LogRange(nodeIndex int, id storage.LogID) (start, end record.Offset, known bool) {
	replica := c.nodes[nodeIndex].replica(id)
	return replica.log.start, replica.log.end(), !replica.corrupt && !replica.corruptAtExit
}

// applyRaisedStart checks a replica's new log start offset and applies it to the model.
func (c *Checker) applyRaisedStart(node *nodeState, id storage.LogID, newStart record.Offset) {
	replica := node.replica(id)
	era := c.partitionModel(id).newestEra()
	if newStart > era.highWatermark && node.dataLoss == noUnreportedLoss {
		c.Violate("only committed records are deleted", "%s on node %d: log start %d exceeds the committed offset %d",
			replica.name(id), node.id, newStart, era.highWatermark)
	}
	if deletable := c.deletableOffset(replica.name(id)); newStart > max(deletable, c.uploadedEnd(id)) {
		c.Violate("no unrequested deletion", "%s on node %d: log start is %d, but deletion was requested only below %d",
			replica.name(id), node.id, newStart, deletable)
	}
	replica.log.raiseStart(newStart)
}

// startCaughtUp reports whether a replica's log start offset is at least its leader's.
func (c *Checker) startCaughtUp(id storage.LogID, leader metadata.NodeID, replica metadata.NodeID) bool {
	return c.nodes[replica-1].replica(id).log.start >= c.nodes[leader-1].replica(id).log.start
}

// CheckpointsSuspended reports whether a node's latest process could not read one of its logs at recovery. Such a
// process takes no checkpoints, so that its journal (the write-ahead log) is kept for the next start.
func (c *Checker) CheckpointsSuspended(nodeIndex int) bool {
	return slices.ContainsFunc(c.nodes[nodeIndex].dirs[:], func(d dirState) bool { return d.logUnread })
}
