package replication

import (
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Each Pending function describes work that is still due on an idle tiered partition without open transactions, or
// returns "" if none is left. nodeIndex is the index of the partition's leader.
//
// A time limit, such as retention.ms, must take effect on the records with timestamps up to horizon, which is about
// when the wait began. horizon is 0 after a clock fault, and then no time limit has to take effect.

// PendingUpload describes a sealed segment that is due for its upload.
func (c *tierChecker) PendingUpload(nodeIndex int, id storage.LogID, horizon record.Timestamp) string {
	tiering := c.Host.TopicConfig(nodeIndex, id.Topic).Tiering
	end := c.remotes[id].log.End()
	for s := range c.Host.View(nodeIndex, id).Segments() {
		if s.Next <= end {
			continue
		}
		isDue := tiering.CopyLagMillis == 0 || expires(s.Newest, tiering.CopyLagMillis, horizon)
		if isDue && !s.Active && !tiering.CopyDisabled {
			return fmt.Sprintf("a sealed segment is not uploaded: [%d, %d), and the remote log ends at %d", s.Base, s.Next, end)
		}
		break
	}
	return ""
}

// PendingLocalRetention describes a segment that local retention must remove.
func (c *tierChecker) PendingLocalRetention(nodeIndex int, id storage.LogID, horizon record.Timestamp) string {
	config, view := c.Host.TopicConfig(nodeIndex, id.Topic), c.Host.View(nodeIndex, id)
	millis, bytes := config.LocalRetention()
	segments := slices.DeleteFunc(slices.Collect(view.Segments()), func(s storage.SegmentInfo) bool { return s.Next <= view.Start() })
	if start := c.remotes[id].log.Start; view.Start() < start {
		return fmt.Sprintf("deleted records remain on disk: [%d, %d)", view.Start(), start)
	}
	if len(segments) == 0 {
		return ""
	}
	first := segments[0]
	exceedsSize := bytes >= 0 && bytesFromBase(segments, first.Next) >= bytes
	if expires(first.Newest, millis, horizon) || exceedsSize {
		return fmt.Sprintf("a local segment remains: [%d, %d), with a local retention of %d ms and %d bytes, and %v",
			first.Base, first.Next, millis, bytes, c.remotes[id].log)
	}
	return ""
}

// PendingRemoteRetention describes an object that total retention must delete.
func (c *tierChecker) PendingRemoteRetention(nodeIndex int, id storage.LogID, horizon record.Timestamp) string {
	r, config := c.remotes[id], c.Host.TopicConfig(nodeIndex, id.Topic)
	if len(r.data) == 0 {
		return ""
	}
	laterBytes := bytesFromBase(slices.Collect(c.Host.View(nodeIndex, id).Segments()), r.log.End())
	for _, o := range r.data[1:] {
		laterBytes += o.Bytes
	}
	first := r.data[0]
	exceedsSize := config.RetentionBytes >= 0 && laterBytes >= config.RetentionBytes
	if expires(first.Newest, config.RetentionMillis, horizon) || exceedsSize {
		return fmt.Sprintf("an expired object remains: [%d, %d) with %d bytes after it, and a retention of %d ms and %d bytes",
			first.Base, first.Next, laterBytes, config.RetentionMillis, config.RetentionBytes)
	}
	return ""
}

// PendingAdoption describes records of a tiered partition that some replica lacks and the metadata lists in no object,
// as after the recovery of a quorum.
func (c *tierChecker) PendingAdoption(id storage.LogID) string {
	r := c.remotes[id]
	p, ok := c.meta.Newest().Partition(id.Topic, id.Partition)
	if r == nil || !ok || !r.topic.Tiered() || r.configs[len(r.configs)-1].Tiering.CopyDisabled {
		return ""
	}
	for _, node := range p.ISR {
		if start, _, _ := c.LogRange(int(node)-1, id); start > r.log.End() {
			return fmt.Sprintf("%s starts at %d on node %d, with %v", r.name, start, node, r.log)
		}
	}
	return ""
}

// PendingManifest describes a manifest that is yet to be written. A manifest is an object that lists manifestObjects
// objects of the level below its own, and replaces them in the metadata. So no level may keep more than that many.
func PendingManifest(log *metadata.RemoteLog, manifestObjects int) string {
	for i := manifestObjects; log != nil && i < len(log.Objects); i++ {
		if level := log.Objects[i].Level; level == log.Objects[i-manifestObjects].Level {
			return fmt.Sprintf("the metadata lists too many objects: more than %d of level %d", manifestObjects, level)
		}
	}
	return ""
}

// maxAwaitedMillis is the longest retention or lag that a check waits for.
const maxAwaitedMillis = 10_000

// expires reports whether a time limit must take effect on records whose greatest timestamp is newest: they are not
// after the horizon, and the limit is enabled and short enough to wait for.
func expires(newest record.Timestamp, limitMillis int64, horizon record.Timestamp) bool {
	return horizon > 0 && newest <= horizon && limitMillis >= 0 && limitMillis <= maxAwaitedMillis
}

// bytesFromBase returns the size of the segments that begin at or after an offset.
func bytesFromBase(segments []storage.SegmentInfo, base record.Offset) (bytes int64) {
	for _, s := range segments {
		if s.Base >= base {
			bytes += s.Bytes
		}
	}
	return bytes
}
