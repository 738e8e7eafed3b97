// Package transaction is the transaction coordinator (KIP-98, KIP-360, KIP-890). It keeps
// the state of each transactional id in __transaction_state and ends a transaction in
// three steps: it commits a Prepare record, writes a marker to every partition, and
// writes a Complete record. It runs on the runtime of package coordination.
//
// The package also has the two parts that run beside partition leaders: Verifier and
// MarkerWriter. DESIGN.md describes the protocol and the differences from Kafka.
//
// The package uses these terms:
//   - A shard holds the transactional ids of one partition of __transaction_state. Its methods add records,
//     responses and calls to other brokers to an effects value, fx, which the runtime carries out.
//   - A producer is a producer id with an epoch. One producer at a time owns a transactional id.
//   - The transaction version is either ProtocolV2 (KIP-890), in which ending a transaction bumps the
//     producer's epoch, or protocolClassic.
//   - A completion is the work between an id's Prepare and Complete records: writing the markers. The outcome
//     is decided by then, so requests are validated against the state that follows it (stateAfterMarkers).
//   - A request that must write during a completion fails with a markersPendingError. It is not answered at
//     once, but handled again once the markers are written. If that takes too long, it gets
//     CONCURRENT_TRANSACTIONS.
package transaction

import (
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// Config holds the settings of the coordinator.
type Config struct {
	MaxTimeout           time.Duration // transaction.max.timeout.ms
	TimeoutCheckInterval time.Duration // transaction.abort.timed.out.transaction.cleanup.interval.ms
	IDExpiration         time.Duration // transactional.id.expiration.ms
	ExpiryCheckInterval  time.Duration // transaction.remove.expired.transaction.cleanup.interval.ms
	// MaxEpoch is the last epoch that a producer id is used with. It must not exceed the constant
	// MaxEpoch.
	MaxEpoch record.ProducerEpoch
	// CopiedAt is when the node's data directory was copied, or 0. Older states may have been rolled back.
	CopiedAt record.Timestamp
}

// MaxEpoch is the highest epoch given to a producer. It leaves one for the markers that
// fence it.
const MaxEpoch = math.MaxInt16 - 1

// ProtocolV2 is the level of Kafka's feature transaction.version. At level 2 clients let
// brokers add partitions, and get a new epoch for every transaction.
const ProtocolV2 = 2

// Stats counts what a node's coordinator has done since the node started.
type Stats struct {
	Committed, Aborted int64 // transactions whose Complete record has committed
	TimedOut           int64 // aborts begun because of transaction.timeout.ms
	Fenced             int64 // aborts begun by InitProducerId
	ExpiredIDs         int64
	MarkerRetries      int64 // markers that failed and were rescheduled
}

// Coordinator is what the shards of one node share.
type Coordinator struct {
	Config Config
	// NewProducerID returns an unused id, or false if none is available right now.
	NewProducerID func() (record.ProducerID, bool)
	Stats         Stats
}

// Definition describes the coordinator to the runtime.
func (c *Coordinator) Definition() coordination.Definition {
	return coordination.Definition{
		Topic:    metadata.TransactionState,
		NewShard: c.newShard,
		Route:    func(req kmsg.Request) coordination.Route { return handlerOf(req).route },
	}
}

// errNoProducerID rejects a request while Coordinator.NewProducerID has no id. It is retriable, as in Kafka.
var errNoProducerID = fmt.Errorf("%w: waiting for a block of producer ids", wire.ErrCoordinatorLoading)
