package backups

import (
	"encoding/hex"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup"
	"github.com/pawlbroker/pawl/linearizability/history"
)

// This file checks that no group's offset is ahead of a backup's records. A backup lowers each offset in its manifest
// to the end of its copy of the partition, which would hide such a bug. So the checker takes the offsets from the
// coordinators' responses instead, and collects them in the Beginning, its state for one running backup.

// readOffset is an offset that a coordinator has returned to the backup: a committed offset, or the start offset of a
// share group.
type readOffset struct {
	group     string
	share     bool
	topicID   [16]byte
	partition int32
	offset    int64
}

// ObserveOffsets notes the groups' offsets in a response to the backup.
func (b *Beginning) ObserveOffsets(resp kmsg.Response) {
	switch resp := resp.(type) {
	case *kmsg.OffsetFetchResponse:
		for _, g := range resp.Groups {
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					b.offsets = append(b.offsets, readOffset{g.Group, false, t.TopicID, p.Partition, p.Offset})
				}
			}
		}
	case *kmsg.DescribeShareGroupOffsetsResponse:
		for _, g := range resp.Groups {
			for _, t := range g.Topics {
				for _, p := range t.Partitions {
					b.offsets = append(b.offsets, readOffset{g.GroupID, true, t.TopicID, p.Partition, p.StartOffset})
				}
			}
		}
	}
}

// checkOffsets checks that no offset that the backup has read from a coordinator is beyond the end of its copy of that
// partition.
func (c *Checker) checkOffsets(m *backup.Manifest, offsets []readOffset) {
	for _, o := range offsets {
		i := slices.IndexFunc(m.Topics, func(t backup.Topic) bool { return t.ID == hex.EncodeToString(o.topicID[:]) })
		commitsOnlyWhatItRead := o.share || slices.Contains(c.Consumers, o.group)
		// An offset may rightly be beyond the end if the group commits arbitrary offsets, or if the topic can be
		// deleted or lose committed records. c.Topics lists the topics that cannot.
		if i < 0 || !slices.Contains(c.Topics, m.Topics[i].Name) || !commitsOnlyWhatItRead {
			continue
		}
		p := history.Partition{Topic: m.Topics[i].Name, Index: o.partition}
		var end int64 // 0 if the backup lacks the partition
		if partitions := m.Topics[i].Partitions; int(o.partition) < len(partitions) {
			end = int64(partitions[o.partition].End)
		}
		// An unclean election (Diverged) may have truncated records that the group had read.
		if model := c.History.Model(p); o.offset > end && (model == nil || !model.Diverged) {
			c.Violate(CheckOffsets, "an offset is ahead: %d of group %s, and %s ends at %d in backup %s", o.offset, o.group, p, end, m.ID)
		}
	}
}
