package cleanup

import (
	"fmt"
	"math"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// The functions in this file describe what cleanup must still do to an idle log,
// given enough time. They return "" if nothing is left.

// PendingRetention describes the records that retention must still delete from a leader's log. With a
// time limit, every record of an idle log must expire. With only a size limit, the first segment must be
// deleted if the later ones alone reach the limit.
func PendingRetention(view storage.View, config metadata.TopicConfig) string {
	if !config.Delete || view.Start() == view.End() {
		return ""
	}
	laterBytes := bytesAfter(view, view.Start())
	switch {
	case config.RetentionMillis >= 0:
		return fmt.Sprintf("expired records remain: [%d, %d), retention is %d ms", view.Start(), view.End(), config.RetentionMillis)
	case config.RetentionBytes >= 0 && laterBytes >= config.RetentionBytes:
		return fmt.Sprintf("the log is too large: %d bytes follow its first segment, retention is %d", laterBytes, config.RetentionBytes)
	}
	return ""
}

// PendingByRatio describes a dirty ratio above min.cleanable.dirty.ratio. It is for logs without
// max.compaction.lag.ms. The ratio is the share of the inactive segments' bytes that has not been
// compacted, which is those from the offset Clean on.
func PendingByRatio(view storage.View, config metadata.TopicConfig) string {
	var dirtyBytes, inactiveBytes int64
	for s := range view.Segments() {
		if s.Active {
			break
		}
		inactiveBytes += s.Bytes
		if s.Base >= view.Compaction().Clean {
			dirtyBytes += s.Bytes
		}
	}
	if dirtyBytes*1_000_000 > inactiveBytes*config.MinDirtyMillionths {
		return fmt.Sprintf("the dirty ratio is too high: %d of %d bytes", dirtyBytes, inactiveBytes)
	}
	return ""
}

// PendingCompaction describes a superseded record or a tombstone that remains. It is for logs
// with max.compaction.lag.ms, which must end up fully compacted, apart from the tombstones of the last batch with data.
func (replica *Replica) PendingCompaction() string {
	if duplicate := replica.findDuplicateKey(math.MaxInt64); duplicate != "" {
		return "a superseded record remains: " + duplicate
	}
	var lastData record.Offset
	for _, b := range replica.Batches {
		if len(b.present) > 0 && b.present[0].State != Marker {
			lastData = b.base
		}
	}
	for r := range replica.records() {
		if r.Value == nil && r.Offset < lastData {
			return fmt.Sprintf("a tombstone remains: %q at offset %d", r.Key, r.Offset)
		}
	}
	return ""
}
