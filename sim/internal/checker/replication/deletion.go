package replication

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Deleting records that a client is about to request the deletion of the records below an
// offset. An offset of -1 means all committed records.
func (c *Checker) Deleting(p history.Partition, below record.Offset) {
	l := c.clientLog(p)
	l.deleteAllRequested = l.deleteAllRequested || below < 0
	l.deleteRequested = max(l.deleteRequested, below)
	if m := c.Model(p); m != nil {
		m.Deletable = max(m.Deletable, below)
	}
}

// Deleted records that a DeleteRecords response gave start as the log start offset. From
// now on no electable replica may start earlier.
func (c *Checker) Deleted(p history.Partition, start record.Offset) {
	l := c.clientLog(p)
	l.start = max(l.start, start)
	if may := c.deletable(p); start > may {
		c.Violate("no unrequested deletion", "%s: log start is %d, but deletion was requested only below %d", p, start, may)
	}
	c.checkElectableStarts(c.names[p], p)
}

// Begins returns the highest log start offset acknowledged to a client. It returns 0 if clock
// drift beyond the allowed bound (c.Beyond) may make reads stale.
func (c *Checker) Begins(p history.Partition) record.Offset {
	if c.Beyond {
		return 0
	}
	return c.clientLog(p).start
}

// deletable is the offset below which a client has requested deletion, or
// retention has expired the records.
func (c *Checker) deletable(p history.Partition) record.Offset {
	if m := c.Model(p); m != nil {
		return m.Deletable
	}
	l := c.clientLog(p)
	if t := c.partitions[c.names[p]]; l.deleteAllRequested && t != nil {
		return max(l.deleteRequested, t.newest().highWatermark)
	}
	return l.deleteRequested
}

// checkElectableStarts checks that every ISR and ELR member has applied the acknowledged
// deletions.
func (c *Checker) checkElectableStarts(id storage.LogID, p history.Partition) {
	start := c.clientLog(p).start
	part, ok := c.newest.Partition(id.Topic, id.Partition)
	if !ok || start == 0 {
		return
	}
	for _, member := range slices.Concat(part.ISR, part.ELR) {
		n := c.nodes[member-1]
		// A member is exempt if its model describes a log in another directory, if it has lost data that
		// the controller does not know of yet, if it restarted with altered files and so must not be
		// elected, or if its log is corrupt.
		if l := n.replica(id); c.modelApplies(n, part) && n.lost == intact && !(n.altered && slices.Contains(part.Restarted, member)) && !l.damaged && l.log.start < start && c.Damage[p] == "" {
			c.Violate("deleted records stay deleted", "%s: node %d is electable with log start %d, but clients saw log start %d; %v",
				p, member, l.log.start, start, part)
		}
	}
}

// Extent returns the start and end offsets of a node's log on disk. known is false if the
// log is corrupt.
func (c *Checker) Extent(node int, id storage.LogID) (start, end record.Offset, known bool) {
	l := c.nodes[node].replica(id)
	return l.log.start, l.log.end(), !l.damaged && !l.leftDamaged
}

// startRaised checks a replica's new log start offset and applies it to the model.
func (c *Checker) startRaised(n *node, id storage.LogID, to record.Offset) {
	l, t := n.replica(id), c.partition(id).newest()
	if to > t.highWatermark && n.lost == intact {
		c.Violate("only committed records are deleted", "%s on node %d: log start %d exceeds the committed offset %d", l.name(id), n.id, to, t.highWatermark)
	}
	if may := c.deletable(l.name(id)); to > may {
		c.Violate("no unrequested deletion", "%s on node %d: log start is %d, but deletion was requested only below %d", l.name(id), n.id, to, may)
	}
	l.log.raiseStart(to)
}

// startCaughtUp reports whether a replica's log start offset is at least its leader's.
func (c *Checker) startCaughtUp(id storage.LogID, leader metadata.NodeID, replica metadata.NodeID) bool {
	return c.nodes[replica-1].replica(id).log.start >= c.nodes[leader-1].replica(id).log.start
}

// CheckpointsSuspended reports whether a node's latest process could not read one of its
// logs at recovery. It then keeps the journal for the next start.
func (c *Checker) CheckpointsSuspended(node int) bool {
	return slices.ContainsFunc(c.nodes[node].dirs[:], func(d dirState) bool { return d.logUnread })
}
