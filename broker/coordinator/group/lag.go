package group

import (
	"cmp"
	"slices"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/grouplag"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// withUncommitted adds to a group's sorted offsets the partitions that it should read and has not committed in: those of
// its members or, once subscribing consumers have all stopped, every partition of their topics.
func withUncommitted(committed []telemetry.GroupOffset, g shard.Group, image metadata.Image) []telemetry.GroupOffset {
	var uncommitted []telemetry.GroupOffset
	add := func(topic string, index int32, consumer grouplag.Consumer) {
		o := telemetry.GroupOffset{Topic: topic, Partition: index, Offset: grouplag.Unknown, Consumer: uint64(consumer)}
		if i, ok := slices.BinarySearchFunc(committed, o, byPartition); ok && committed[i].Offset >= 0 {
			return
		}
		if t, ok := image.Topic(topic); ok && !t.InTrash() && 0 <= index && index < t.Partitions {
			uncommitted = append(uncommitted, o)
		}
	}
	g.Assigned(func(topic string, index int32, m shard.Identity) {
		add(topic, index, grouplag.ConsumerOf(m.Client, m.Host))
	})
	if g.UsesConsumerProtocol() && !g.HasMembers() {
		var lastTopic string
		for _, o := range committed {
			if o.Offset < 0 || o.Topic == lastTopic {
				continue
			}
			lastTopic = o.Topic
			if t, ok := image.Topic(o.Topic); ok {
				for index := range t.Partitions {
					add(o.Topic, index, 0)
				}
			}
		}
	}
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
