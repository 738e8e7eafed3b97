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
	if (claimed.ID == record.NoProducer) != (claimed.Epoch == noEpoch) {
		return nil, metadata.ErrInvalidRequest
	}
	if timeout := int64(req.TransactionTimeoutMillis); timeout <= 0 || timeout > s.Config.MaxTimeout.Milliseconds() {
		return nil, wire.ErrInvalidTxnTimeout
	}
	p, err := s.initialize(*req.TransactionalID, claimed, req.TransactionTimeoutMillis, at, fx)
	return &kmsg.InitProducerIDResponse{Version: req.Version, ProducerID: int64(p.ID), ProducerEpoch: int16(p.Epoch)}, fencedSince(4, req, err)
}

// initialize returns the next producer of a transactional id. claimed is the producer in the request, or
// noProducer. An ongoing transaction is aborted first; checkWritable then makes the request wait for its
// markers.
func (s *shard) initialize(id string, claimed Producer, timeoutMillis int32, at moment, fx *effects) (Producer, error) {
	st, err := s.settled(id)
	if err != nil { // a new or expired id accepts any producer
		st = state{current: noProducer, previous: noProducer, nextID: record.NoProducer}
	}
	// The epoch was already bumped for this producer, by an earlier attempt or by an abort.
	retry := claimed != noProducer && claimed == st.previous && st.status != ongoing
	if err == nil && claimed != noProducer && claimed != st.current && !retry {
		return noProducer, wire.ErrProducerFenced
	}
	if st.status == ongoing {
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
		st.previous = claimed
	}
	st.status, st.timeoutMillis, st.started = empty, timeoutMillis, record.NoTimestamp
	write(id, st, nil, at, fx)
	return st.current, nil
}
