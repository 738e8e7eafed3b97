package group

import (
	"cmp"
	"slices"

	"github.com/pawlbroker/pawl/broker/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/telemetry"
	"github.com/pawlbroker/pawl/internal/grouplag"
)

// withUncommitted adds to a group's sorted offsets the partitions that its members are assigned and have not committed in.
func withUncommitted(committed []telemetry.GroupOffset, g shard.Group, image metadata.Image) []telemetry.GroupOffset {
	var uncommitted []telemetry.GroupOffset
	g.Assigned(func(topic string, index int32, m shard.Identity) {
		o := telemetry.GroupOffset{Topic: topic, Partition: index, Offset: grouplag.Unknown}
		if i, ok := slices.BinarySearchFunc(committed, o, byPartition); ok && committed[i].Offset >= 0 {
			return
		}
		if t, ok := image.Topic(topic); ok && !t.InTrash() && 0 <= index && index < t.Partitions {
			o.Consumer = uint64(grouplag.ConsumerOf(m.Client, m.Host))
			uncommitted = append(uncommitted, o)
		}
	})
	if len(uncommitted) == 0 {
		return committed
	}
	all := append(uncommitted, committed...)
	slices.SortStableFunc(all, byPartition)
	return slices.CompactFunc(all, func(a, b telemetry.GroupOffset) bool { return byPartition(a, b) == 0 })
}

func byPartition(a, b telemetry.GroupOffset) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}
