package cleanup

import (
	"fmt"
	"math"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
)

// The functions in this file describe what cleanup must still do to an idle log,
// given enough time. They return "" if nothing is left.

// PendingRetention describes the records that retention must still delete from a leader's log. With a
// time limit, every record of an idle log must expire. With only a size limit, the first segment must be
// deleted if the later ones alone reach the limit.
func PendingRetention(view storage.View, c metadata.TopicConfig) string {
	switch after := bytesAfter(view, view.Start()); {
	case !c.Delete || view.Start() == view.End():
	case c.RetentionMillis >= 0:
		return fmt.Sprintf("expired records remain: [%d, %d), retention is %d ms", view.Start(), view.End(), c.RetentionMillis)
	case c.RetentionBytes >= 0 && after >= c.RetentionBytes:
		return fmt.Sprintf("the log is too large: %d bytes follow its first segment, retention is %d", after, c.RetentionBytes)
	}
	return ""
}

// PendingByRatio describes a dirty ratio above min.cleanable.dirty.ratio. It is for logs without
// max.compaction.lag.ms. The ratio is the share of the inactive segments' bytes that has not been
// compacted, which is those from the offset Clean on.
func PendingByRatio(view storage.View, c metadata.TopicConfig) string {
	var dirty, sealed int64
	for s := range view.Segments() {
		if s.Active {
			break
		}
		if sealed += s.Bytes; s.Base >= view.Compaction().Clean {
			dirty += s.Bytes
		}
	}
	if dirty*1_000_000 > sealed*c.MinDirtyMillionths {
		return fmt.Sprintf("the dirty ratio is too high: %d of %d bytes", dirty, sealed)
	}
	return ""
}

// PendingCompaction describes a superseded record or a tombstone that remains. It is for logs
// with max.compaction.lag.ms, which must end up fully compacted.
func (c *Replica) PendingCompaction() string {
	if what := c.duplicate(math.MaxInt64); what != "" {
		return "a superseded record remains: " + what
	}
	for r := range c.records() {
		if r.Value == nil {
			return fmt.Sprintf("a tombstone remains: %q at offset %d", r.Key, r.Offset)
		}
	}
	return ""
}
