package replication

import (
	"slices"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// checkSegments checks what a log believes about its segments against their files, after a truncation, a rewrite or a
// recovery has recomputed that. Timestamp lookups and retention rely on it, but show an error only if this replica
// later leads and gets a request for just those records.
func (c *Checker) checkSegments(node *nodeState, id storage.LogID, view storage.View) {
	segments := slices.Collect(view.Segments())
	for i, name := range view.Files() {
		segment := segments[i]
		data := c.readFile(node, id, name)
		for size := int64(0); size < segment.Bytes; {
			b, rest, err := record.Cut(data)
			if err != nil {
				return // a later job may have changed the file
			}
			data, size = rest, size+int64(len(b))
			if b.Count() > 0 && b.MaxTimestamp() > segment.Newest && !c.excusesCorruption(node, id) {
				c.Violate("segments are described correctly",
					"the greatest timestamp is too low: %s on node %d has %d, and a batch at offset %d has %d",
					name, node.id, segment.Newest, b.BaseOffset(), b.MaxTimestamp())
			}
			if size >= segment.Bytes && (size != segment.Bytes || b.NextOffset() != segment.Next) && !c.excusesCorruption(node, id) {
				c.Violate("segments are described correctly",
					"the end is wrong: %s on node %d ends at offset %d and byte %d, and its last batch at %d and %d",
					name, node.id, segment.Next, segment.Bytes, b.NextOffset(), size)
			}
		}
	}
}
