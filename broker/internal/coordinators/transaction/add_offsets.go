package transaction

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	register((*shard).addOffsetsToTxn, coordination.Routing[*kmsg.AddOffsetsToTxnRequest, *kmsg.AddOffsetsToTxnResponse]{
		Key: func(r *kmsg.AddOffsetsToTxnRequest) (string, error) { return validID(r.TransactionalID) },
	})
}

// addOffsetsToTxn adds the group's partition of __consumer_offsets to the transaction.
func (s *shard) addOffsetsToTxn(_ *wire.Request, req *kmsg.AddOffsetsToTxnRequest, at moment, fx *effects) (*kmsg.AddOffsetsToTxnResponse, error) {
	p, ok := partitionOfKey(s.image, metadata.ConsumerOffsets, req.Group)
	if !ok {
		return nil, wire.ErrCoordinatorNotAvailable // the client's FindCoordinator creates the topic
	}
	err := s.add(req.TransactionalID, producerOf(req.ProducerID, req.ProducerEpoch), []Partition{p}, classicVersion, at, fx)
	return &kmsg.AddOffsetsToTxnResponse{Version: req.Version}, fencedSince(2, req, err)
}
