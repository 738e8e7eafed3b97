package controller

import (
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// producerIDBlockSize is the number of producer ids that a broker is allocated at a time, as
// in Kafka. The rest of a block is discarded when its broker stops.
const producerIDBlockSize = 1000

// ProducerIDs is a block of producer ids that belongs to one broker. The zero ProducerIDs
// is exhausted.
type ProducerIDs struct{ next, end record.ProducerID }

// blockStart returns the first id of a new block, given the lowest id that the metadata has not allocated.
//
// That counter alone would repeat ids after the metadata is rolled back, or in a cluster that replaces a lost one. Two
// producers with one id have their batches taken for each other's duplicates. So each millisecond has a block of its own,
// and the counter follows the clock.
//
// The counter may be far ahead, after a wrong clock or pawl recover quorum. It then follows the clock modulo a period, so
// that another history has the same block only if it allocated in the same millisecond of that period.
func blockStart(next record.ProducerID, wall record.Timestamp) record.ProducerID {
	const (
		clockMask = 1<<43 - 1 // whatever the clock reads, its block is below 2^53, which JSON can represent
		burst     = 1000 * producerIDBlockSize
		period    = producerIDBlockSize << 20 // 17 minutes
	)
	byClock := record.ProducerID(wall&clockMask) * producerIDBlockSize
	if lead := next - byClock; lead > burst && next < math.MaxInt64-period {
		return next + (period-lead%period)%period
	}
	return max(next, byClock)
}

// allocateBlock returns the next block and the record that allocates it. The block may be used
// once that record is committed.
func (c *Controller) allocateBlock(image metadata.Image) ([]metadata.Record, ProducerIDs) {
	from := blockStart(image.NextProducerID(), c.Wall)
	if from > math.MaxInt64-producerIDBlockSize {
		return nil, ProducerIDs{} // the id space is exhausted
	}
	d := c.newDraft(image)
	if err := d.add(&metadata.ProducerIDs{Next: from + producerIDBlockSize}); err != nil {
		return nil, ProducerIDs{}
	}
	return d.records, ProducerIDs{from, from + producerIDBlockSize}
}

// AllocateProducerIDs
//
// Behavior:
//   - A broker that is not registered with the request's epoch gets STALE_BROKER_EPOCH.
//   - Every response has a new block, even if an earlier response was lost. Unlike in Kafka,
//     blocks are not consecutive; see blockStart.

func init() { handle((*Controller).AllocateProducerIDs) }

// AllocateProducerIDs allocates a block of producer ids to a broker.
func (c *Controller) AllocateProducerIDs(image metadata.Image, req *kmsg.AllocateProducerIDsRequest) Result {
	resp := kmsg.NewPtrAllocateProducerIDsResponse()
	resp.Version = req.Version
	if _, err := registeredBroker(image, req.BrokerID, req.BrokerEpoch); err != nil {
		resp.ErrorCode = wire.Code(err)
		return Result{Response: resp}
	}
	records, block := c.allocateBlock(image)
	if len(records) == 0 {
		resp.ErrorCode = wire.Code(wire.ErrUnknown)
		return Result{Response: resp}
	}
	resp.ProducerIDStart, resp.ProducerIDLen = int64(block.next), int32(block.Remaining())
	return Result{Records: records, Response: resp}
}

// ProducerIDsOf returns the block in a response, or an exhausted block if the response
// has an error.
func ProducerIDsOf(resp *kmsg.AllocateProducerIDsResponse) ProducerIDs {
	if resp.ErrorCode != 0 || resp.ProducerIDStart < 0 || resp.ProducerIDLen < 0 {
		return ProducerIDs{}
	}
	next := record.ProducerID(resp.ProducerIDStart)
	return ProducerIDs{next, next + record.ProducerID(resp.ProducerIDLen)}
}

// Take removes one id from the block. It reports false if none is left.
func (p *ProducerIDs) Take() (record.ProducerID, bool) {
	if p.Remaining() <= 0 {
		return -1, false
	}
	id := p.next
	p.next++
	return id, true
}

// Remaining returns the number of unused ids.
func (p *ProducerIDs) Remaining() int64 { return int64(p.end - p.next) }

// InitProducerID
//
// Behavior:
//   - A producer without a transactional id gets a new producer id with epoch 0. Its
//     previous id is ignored, since KIP-360 lets it bump the epoch by itself.
//   - A transactional id gets INVALID_REQUEST. The
//     broker sends such requests to the transaction coordinator instead.
//   - While the broker cannot obtain a block, the error is COORDINATOR_LOAD_IN_PROGRESS,
//     as in Kafka. Every client retries it.

// InitProducerID serves an InitProducerID request from the block. It returns false and no
// response if the block is exhausted.
func (p *ProducerIDs) InitProducerID(req *kmsg.InitProducerIDRequest) (kmsg.Response, bool) {
	resp := noProducerID(req)
	if req.TransactionalID != nil {
		resp.ErrorCode = wire.Code(fmt.Errorf("%w: transactional id %q", metadata.ErrInvalidRequest, *req.TransactionalID))
		return resp, true
	}
	id, ok := p.Take()
	if !ok {
		return nil, false
	}
	resp.ProducerID, resp.ProducerEpoch = int64(id), 0
	return resp, true
}

// NoProducerIDs returns the response to an InitProducerID request when no block is
// available.
func NoProducerIDs(req *kmsg.InitProducerIDRequest) kmsg.Response {
	resp := noProducerID(req)
	resp.ErrorCode = wire.Code(wire.ErrCoordinatorLoading)
	return resp
}

// noProducerID returns a response whose producer id and epoch are -1, for the caller to fill in.
func noProducerID(req *kmsg.InitProducerIDRequest) *kmsg.InitProducerIDResponse {
	resp := kmsg.NewPtrInitProducerIDResponse()
	resp.Version = req.Version
	resp.ProducerID, resp.ProducerEpoch = -1, -1
	return resp
}
