package logcopy

import (
	"cmp"

	"github.com/pawlbroker/pawl/broker/kclient"
)

// entries indexes the partitions of a response, which has either names or ids of topics, depending on its version.
type entries[T any] map[entryKey]*T

type entryKey struct {
	topic     string
	id        [16]byte
	partition int32
}

func (e entries[T]) add(topic string, id [16]byte, partition int32, entry *T) {
	if topic != "" {
		id = [16]byte{}
	}
	e[entryKey{topic, id, partition}] = entry
}

// of returns nil if the response lacks the partition.
func (e entries[T]) of(r kclient.Route) *T {
	return cmp.Or(e[entryKey{id: r.TopicID, partition: r.Partition}], e[entryKey{topic: r.Topic, partition: r.Partition}])
}
