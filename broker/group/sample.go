package group

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/telemetry"
)

// Sample appends the shard's groups to out.Groups, for monitoring. It includes changes whose records
// have not committed yet.
func (s *Shard) Sample(out *telemetry.Sample) {
	for _, id := range s.groupIDs() {
		summary := s.lookupOrSimple(id).summary()
		g := telemetry.Group{
			ID: id, Share: summary.typeName == typeShare, State: summary.state, Members: summary.members, Epoch: summary.epoch,
			Rebalances: slices.Clone(summary.rebalances),
		}
		if at := s.firstExpiry(id); at != neverExpires {
			g.ExpiryMillis = int64(at)
		}
		if o := s.offsets[id]; o != nil {
			g.Offsets = s.sampleOffsets(o)
		}
		out.Groups = append(out.Groups, g)
	}
}

// sampleOffsets lists a group's committed offsets, except those of deleted topics. Each block holds a range of
// one topic's partitions.
func (s *Shard) sampleOffsets(o *groupOffsets) (list []telemetry.GroupOffset) {
	for _, block := range o.blocks {
		topic, _ := s.image.Topic(block.topic)
		for i := range block.partitions {
			if c := &block.partitions[i]; c.belongsTo(topic) {
				list = append(list, telemetry.GroupOffset{
					Topic:        topic.Name,
					Partition:    c.partition,
					Offset:       int64(c.offset),
					CommitMillis: int64(c.commitTime),
				})
			}
		}
	}
	return list
}
