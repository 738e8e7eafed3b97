package transaction

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	register((*shard).addOffsetsToTxn, coordination.Routing[*kmsg.AddOffsetsToTxnRequest, *kmsg.AddOffsetsToTxnResponse]{
		Key: func(r *kmsg.AddOffsetsToTxnRequest) (string, error) { return validateID(r.TransactionalID) },
	})
}

// addOffsetsToTxn adds the group's partition of __consumer_offsets to the transaction.
func (s *shard) addOffsetsToTxn(_ *wire.Request, req *kmsg.AddOffsetsToTxnRequest, at eventTime, fx *effects) (*kmsg.AddOffsetsToTxnResponse, error) {
	p, ok := partitionOfKey(s.image, metadata.ConsumerOffsets, req.Group)
	if !ok {
		return nil, wire.ErrCoordinatorNotAvailable // the client's FindCoordinator creates the topic
	}
	err := s.addPartitions(req.TransactionalID, producerOf(req.ProducerID, req.ProducerEpoch), []Partition{p}, protocolClassic, at, fx)
	const producerFencedVersion = 2
	return &kmsg.AddOffsetsToTxnResponse{Version: req.Version}, downgradeFencedError(producerFencedVersion, req, err)
}
