package transaction

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

func init() {
	register((*shard).initProducerID, coordination.Routing[*kmsg.InitProducerIDRequest, *kmsg.InitProducerIDResponse]{
		Key: func(r *kmsg.InitProducerIDRequest) (string, error) { return validID(*r.TransactionalID) },
	})
}

// initProducerID serves InitProducerId for a transactional id. It fences the previous producer instance,
// or bumps the epoch of an instance that sends its current producer id and epoch (KIP-360).
func (s *shard) initProducerID(_ *wire.Request, req *kmsg.InitProducerIDRequest, at moment, fx *effects) (*kmsg.InitProducerIDResponse, error) {
	claimed := noProducer
	if req.Version >= 3 {
		claimed = producerOf(req.ProducerID, req.ProducerEpoch)
	}
	// The request must have both a producer id and an epoch, or neither.
	if (claimed.ID == record.NoProducer) != (claimed.Epoch == noEpoch) {
		return nil, metadata.ErrInvalidRequest
	}
	if timeout := int64(req.TransactionTimeoutMillis); timeout <= 0 || timeout > s.Config.MaxTimeout.Milliseconds() {
		return nil, wire.ErrInvalidTxnTimeout
	}
	p, err := s.initialize(*req.TransactionalID, claimed, req.TransactionTimeoutMillis, at, fx)
	// If err is not nil, the caller replaces this response with an error response. fencedSince turns
	// PRODUCER_FENCED into INVALID_PRODUCER_EPOCH for requests before version 4.
	return &kmsg.InitProducerIDResponse{Version: req.Version, ProducerID: int64(p.ID), ProducerEpoch: int16(p.Epoch)}, fencedSince(4, req, err)
}

// initialize gives a transactional id its next producer, writes the new state, and returns that producer.
// claimed is the producer in the request. There are four cases:
//   - claimed is noProducer: a new instance is starting. It gets the next epoch, which fences the old
//     instance.
//   - claimed is the id's current producer: a running instance is recovering from an error, and gets the next
//     epoch.
//   - claimed is the producer from before the last epoch bump. An earlier attempt of this request, or an
//     abort, has already bumped the epoch for it, so it gets the current one.
//   - claimed is any other producer: it has been replaced, and gets PRODUCER_FENCED.
//
// An ongoing transaction must be aborted first. The call then only starts the abort and returns a busyError,
// so that the request is handled again once the markers are written.
func (s *shard) initialize(id string, claimed Producer, timeoutMillis int32, at moment, fx *effects) (Producer, error) {
	st, err := s.settled(id)
	if err != nil { // a new or expired id accepts any producer
		st = state{current: noProducer, previous: noProducer, nextID: record.NoProducer}
	}
	// retry is the third case above. It no longer applies once a new transaction has begun.
	retry := claimed != noProducer && claimed == st.previous && st.status != ongoing
	if err == nil && claimed != noProducer && claimed != st.current && !retry {
		return noProducer, wire.ErrProducerFenced
	}
	if st.status == ongoing {
		// Abort as in transaction version 2 (Version), whose epoch bump fences the running instance.
		if _, err := s.prepare(id, st, prepareAbort, Version, at, fx); err != nil {
			return noProducer, err
		}
		assert.Reached("transaction: aborted by InitProducerId")
		s.Stats.Fenced++
	}
	if err := s.checkWritable(id); err != nil {
		return noProducer, err
	}
	if !retry {
		if st.current, err = s.successor(st.current); err != nil {
			return noProducer, err
		}
		// For a new instance this stores noProducer, so that the old instance cannot pass as a retry.
		st.previous = claimed
	}
	st.status, st.timeoutMillis, st.started = empty, timeoutMillis, record.NoTimestamp
	write(id, st, nil, at, fx)
	return st.current, nil
}
