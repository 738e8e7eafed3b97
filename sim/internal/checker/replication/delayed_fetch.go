package replication

import (
	"math"

	"github.com/pawlbroker/pawl/broker/partition"
)

// checkDelayedFetches checks a node's delayed client fetches. A fetch may wait only if it has less than
// MinBytes (available) and more data could still fit in its response (canGrow).
func (c *Checker) checkDelayedFetches(n *node, t *partition.Table) {
	t.Waits(func(w partition.Wait) {
		available, canGrow := int64(0), false
		// Add up the bytes that the fetch could return now. Glance is a partition's current
		// status.
		for _, a := range w.For {
			g := &a.Glance
			// The node must have the replica and lead it, unless a follower may serve this fetch.
			if !a.Here || g.Leader != n.id && !w.Follower {
				c.Violate("a fetch does not wait with an error", "node %d does not lead one of %d partitions", n.id, len(w.For))
				return
			}
			end := g.HighWatermark
			if w.ReadCommitted {
				end = g.LastStable
			}
			// The partition has nothing to return yet: the fetch is at its end, or the node is a new
			// leader whose high watermark does not yet cover the earlier epochs.
			if a.Offset >= end || g.Leader == n.id && !g.Settled {
				canGrow = true
				continue
			}
			limit := min(int64(a.MaxBytes), w.MaxBytes-available)
			// hot means that the records can be located without reading the disk.
			r, hot := g.View.Find(a.Offset, end, limit)
			if !hot && (end < g.LogEnd || n.replica(g.Log).wasTruncated) { // a segment has rolled since, or the log was truncated
				canGrow = true
				continue
			}
			if !hot {
				// The records exist on disk, so the fetch should be reading them and not waiting.
				c.Violate("fetch waits only for missing data", "%s-%d on node %d has to be read from %d", g.Topic, g.Log.Partition, n.id, a.Offset)
				return
			}
			all, _ := g.View.Find(a.Offset, end, math.MaxInt64)
			// Only the first batch of a response may exceed the size limit.
			if available > 0 && r.Len > limit {
				r.Len = 0
			}
			// If the limits cut nothing off, a further batch of this partition might fit too.
			available, canGrow = available+r.Len, canGrow || r.Len == all.Len
		}
		if available >= w.MinBytes || !canGrow {
			c.Violate("fetch waits only for missing data", "%d bytes are available; the fetch wants %d to %d from %d partitions", available, w.MinBytes, w.MaxBytes, len(w.For))
		}
	})
}
