package transaction

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

func init() {
	register((*shard).initProducerID, coordination.Routing[*kmsg.InitProducerIDRequest, *kmsg.InitProducerIDResponse]{
		Key: func(r *kmsg.InitProducerIDRequest) (string, error) { return validateID(*r.TransactionalID) },
	})
}

// initProducerID serves InitProducerId for a transactional id. It fences the previous producer instance,
// or bumps the epoch of an instance that sends its current producer id and epoch (KIP-360).
func (s *shard) initProducerID(_ *wire.Request, req *kmsg.InitProducerIDRequest, at eventTime, fx *effects) (*kmsg.InitProducerIDResponse, error) {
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
	p, err := s.assignNextProducer(*req.TransactionalID, claimed, req.TransactionTimeoutMillis, at, fx)
	resp := &kmsg.InitProducerIDResponse{Version: req.Version, ProducerID: int64(p.ID), ProducerEpoch: int16(p.Epoch)}
	const producerFencedVersion = 4
	return resp, downgradeFencedError(producerFencedVersion, req, err) // an error replaces resp
}

// assignNextProducer gives a transactional id its next producer, writes the new state, and returns that producer.
// claimed is the producer in the request. There are four cases:
//   - claimed is noProducer: a new instance is starting. It gets the next epoch, which fences the old
//     instance.
//   - claimed is the id's current producer: a running instance is recovering from an error, and gets the next
//     epoch.
//   - claimed is the producer from before the last epoch bump. An earlier attempt of this request, or an
//     abort, has already bumped the epoch for it, so it gets the current one.
//   - claimed is any other producer: it has been replaced, and gets PRODUCER_FENCED.
//
// An ongoing transaction must be aborted first. The call then only starts the abort and returns a markersPendingError,
// so that the request is handled again once the markers are written.
func (s *shard) assignNextProducer(id string, claimed Producer, timeoutMillis int32, at eventTime, fx *effects) (Producer, error) {
	// Decide on the state that the id will have once any outstanding markers are written. Only an unknown id fails.
	st, err := s.stateAfterMarkers(id)
	exists := err == nil
	if !exists { // a new or expired id accepts any producer
		st = state{current: noProducer, previous: noProducer, nextID: record.NoProducer}
	}
	// A retry is the third case above. It no longer applies once a new transaction has begun.
	isRetry := claimed != noProducer && claimed == st.previous && st.status != ongoing
	if exists && claimed != noProducer && claimed != st.current && !isRetry {
		return noProducer, wire.ErrProducerFenced
	}
	if st.status == ongoing {
		// Abort as in transaction version 2, whose epoch bump fences the running instance.
		if _, err := s.prepare(id, st, prepareAbort, ProtocolV2, at, fx); err != nil {
			return noProducer, err
		}
		assert.Reached("transaction: aborted by InitProducerId")
		s.Stats.Fenced++
	}
	if err := s.checkNoPendingMarkers(id); err != nil {
		return noProducer, err
	}
	if !isRetry {
		// Lost records may have issued the next epochs. Partitions that have seen those would fence the producer, or
		// take its batches for duplicates, so it gets a new id.
		if exists && st.lossEpoch != s.lossEpoch {
			assert.Reached("transaction: new producer id after a loss of state")
			st.current = noProducer
		}
		st.lossEpoch = s.lossEpoch
		if claimed == noProducer && st.current != noProducer && !s.initialized[id] && !s.image.NeverRestarted() {
			st.current.Epoch = s.skipEpochs(st.current.Epoch, at.Wall)
		}
		if st.current, err = s.nextProducer(st.current); err != nil {
			return noProducer, err
		}
		// For a new instance this stores noProducer, so that the old instance cannot pass as a retry.
		st.previous = claimed
	}
	if claimed == noProducer && !s.image.NeverRestarted() {
		s.initialized[id] = true
	}
	st.status = empty
	st.timeoutMillis = timeoutMillis
	st.startedAt = record.NoTimestamp
	writeState(id, st, nil, at, fx)
	return st.current, nil
}

// skipEpochs advances the epoch of an id whose state may be from a cold restore, which looks like a restart. The next
// epochs may then belong to an instance that is still running. A new instance with the same epoch would not fence it,
// and their batches would be taken for each other's duplicates. The step follows the clock, so it differs between histories.
func (s *shard) skipEpochs(epoch record.ProducerEpoch, wall record.Timestamp) record.ProducerEpoch {
	const millisPerEpoch, skipsPerID = 10, 32
	step := uint64(wall) / millisPerEpoch % (uint64(s.Config.MaxEpoch)/skipsPerID + 1)
	return record.ProducerEpoch(min(uint64(epoch)+step, uint64(s.Config.MaxEpoch)))
}
