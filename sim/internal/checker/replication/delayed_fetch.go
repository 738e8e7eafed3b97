package replication

import (
	"math"

	"github.com/pawlbroker/pawl/broker/partition"
	"github.com/pawlbroker/pawl/storage/record"
)

// checkDelayedFetches checks a node's delayed client fetches. A fetch may wait only if it has less than
// MinBytes (available) and more data could still fit in its response (canGrow).
func (c *statusChecker) checkDelayedFetches(node *nodeState, table *partition.Table) {
	table.DelayedFetches(func(fetch partition.DelayedFetch) {
		var available int64
		canGrow := false
		// Add up the bytes that the fetch could return now.
		for _, part := range fetch.For {
			status := &part.Summary
			hasReplica := part.Here
			// The node must have the replica and lead it, unless a follower may serve this fetch.
			if !hasReplica || status.Leader != node.id && !fetch.Follower {
				c.Violate("a fetch does not wait with an error", "node %d does not lead one of %d partitions", node.id, len(fetch.For))
				return
			}
			end := status.HighWatermark
			if fetch.ReadCommitted {
				end = status.LastStable
			}
			// The partition has nothing to return yet: the fetch is at its end, or the node is a new
			// leader whose high watermark does not yet cover the earlier epochs, or that is still comparing its log
			// with the object store.
			if part.Offset >= end || status.Leader == node.id && !(status.Settled && status.Leads) {
				canGrow = true
				continue
			}
			if part.Offset < status.View.Start() && part.Offset >= status.LogStart { // it waits for the object store
				canGrow = true
				continue
			}
			limit := min(int64(part.MaxBytes), fetch.MaxBytes-available)
			// limited is the range of batches that the size limit allows, and Len its size in bytes. inMemory
			// means that the records can be located without reading the disk.
			limited, inMemory := status.View.Find(part.Offset, end, limit)
			// An old client's fetch that has read only the gap at the end of a log waits for records.
			if process := &node.replica(status.Log).process; !inMemory && (process.mayHaveLeftMemory(end, status.LogEnd) || end == process.finalGapEnd) {
				canGrow = true
				continue
			}
			if !inMemory {
				// The records exist on disk, so the fetch should be reading them and not waiting.
				c.Violate("fetch waits only for missing data", "%s-%d on node %d has to be read from %d",
					status.Topic, status.Log.Partition, node.id, part.Offset)
				return
			}
			unlimited, _ := status.View.Find(part.Offset, end, math.MaxInt64)
			// Only the first batch of a response may exceed the size limit.
			if available > 0 && limited.Len > limit {
				limited.Len = 0
			}
			// If the limits cut nothing off, a further batch of this partition might fit too.
			canGrow = canGrow || limited.Len == unlimited.Len
			available += limited.Len
		}
		if available >= fetch.MinBytes || !canGrow {
			c.Violate("fetch waits only for missing data", "%d bytes are available; the fetch wants %d to %d from %d partitions",
				available, fetch.MinBytes, fetch.MaxBytes, len(fetch.For))
		}
	})
}

// mayHaveLeftMemory reports whether the records below end may have left memory while a fetch waited: a later append or
// a Roll job has sealed their segment, or the log was truncated.
func (p *processState) mayHaveLeftMemory(end, logEnd record.Offset) bool {
	return end < logEnd || end == p.rolledAt || p.wasTruncated
}
