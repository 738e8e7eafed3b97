// Package sharestate is the share coordinator (KIP-932). It stores in __share_group_state how far each share
// group has consumed each partition. The group coordinator initializes and deletes that state, and the
// partition's leader reads and writes it. It runs on the runtime of package coordination, and DESIGN.md
// describes the protocol.
//
// The package uses these terms:
//   - A share partition is one partition of a topic, as one share group consumes it.
//   - Its start offset is the first offset that the group has not finished with.
//   - A state batch is a range of offsets, from the start offset on, with one delivery state and count.
//   - A shard holds the share partitions of one partition of __share_group_state.
package sharestate

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// Config holds the settings of the coordinator.
type Config struct {
	// Linger is how long a shard collects changes for one append. If it is negative, the shard collects them
	// only while an earlier append is in flight. Kafka: share.coordinator.append.linger.ms.
	Linger time.Duration
}

// Definition describes the coordinator to the runtime.
func Definition(cfg Config) coordination.Definition {
	return coordination.Definition{
		Topic:    Topic,
		NewShard: func(int32, record.LeaderEpoch, metadata.Image) coordination.Shard { return newShard(cfg) },
		Route:    func(req kmsg.Request) coordination.Route { return handlerOf(req).route },
	}
}

// StoreOf returns the durable state of a shard that Definition created.
func StoreOf(s coordination.Shard) *Store { return &s.(*shard).store }
