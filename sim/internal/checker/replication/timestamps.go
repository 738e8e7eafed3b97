package replication

import (
	"slices"

	"github.com/pawlbroker/pawl/storage"
)

// checkGreatestTimestamp checks that the greatest timestamp of a log's last segment covers the segment's batches.
// Lookups and retention rely on it. A client would notice an error only if this replica became the leader before
// a later timestamp hid it.
func (c *Checker) checkGreatestTimestamp(node *nodeState, id storage.LogID, view storage.View) {
	replica := node.replica(id)
	if replica.modelInvalid || replica.corrupt || replica.log.compacted || replica.log.rebuiltFromFiles {
		return
	}
	var last storage.SegmentInfo
	for segment := range view.Segments() {
		last = segment
	}
	// The segment holds the offsets [Base, Next), and Newest is its greatest timestamp.
	for _, e := range slices.Backward(replica.log.entries) {
		if e.base < max(last.Base, view.Start()) {
			return
		}
		if e.base < last.Next && e.maxTimestamp > last.Newest {
			c.Violate("a segment knows its greatest timestamp", "%s on node %d: segment %d has %d, but offset %d has %d",
				replica.name(id), node.id, last.Base, last.Newest, e.base, e.maxTimestamp)
		}
	}
}
