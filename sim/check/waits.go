package check

import (
	"math"

	"github.com/pawlbroker/pawl/broker/partition"
)

// waits looks at the clients' fetches that wait on a node. Each waits for something that may
// come: there is less than it wants, and there would be more room.
func (c *Checker) waits(n *node, t *partition.Table) {
	t.Waits(func(w partition.Wait) {
		given, more := int64(0), false
		for _, a := range w.For {
			g := &a.Glance
			if !a.Here || g.Leader != n.id && !w.Follower {
				c.Violate("a fetch does not wait with an error", "node %d does not lead one of %d partitions", n.id, len(w.For))
				return
			}
			end := g.HighWatermark
			if w.ReadCommitted {
				end = g.LastStable
			}
			if a.Offset >= end || g.Leader == n.id && !g.Settled {
				more = true
				continue
			}
			most := min(int64(a.MaxBytes), w.MaxBytes-given)
			r, hot := g.View.Find(a.Offset, end, most)
			if !hot && (end < g.LogEnd || n.life(g.Log).wasCut) { // a segment ended meanwhile, or the log was cut
				more = true
				continue
			}
			if !hot {
				c.Violate("fetch waits only for missing data", "%s-%d on node %d has to be read from %d", g.Topic, g.Log.Partition, n.id, a.Offset)
				return
			}
			all, _ := g.View.Find(a.Offset, end, math.MaxInt64)
			if given > 0 && r.Len > most {
				r.Len = 0
			}
			given, more = given+r.Len, more || r.Len == all.Len
		}
		if given >= w.MinBytes || !more {
			c.Violate("fetch waits only for missing data", "%d bytes are available; the fetch wants %d to %d from %d partitions", given, w.MinBytes, w.MaxBytes, len(w.For))
		}
	})
}
