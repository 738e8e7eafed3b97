package transaction

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
)

// batchedAddVersion is the first version of AddPartitionsToTxn that partition leaders send.
// It batches transactions and can verify without adding.
const batchedAddVersion = 4

type (
	addRequest  = kmsg.AddPartitionsToTxnRequest
	addResponse = kmsg.AddPartitionsToTxnResponse
)

func init() {
	register((*shard).addPartitionsToTxn, coordination.Routing[*addRequest, *addResponse]{
		Key:      func(r *addRequest) (string, error) { return validateID(transactionOf(r).TransactionalID) },
		Precheck: rejectUnknownPartitions,
		Split: func(r *addRequest) []*addRequest {
			if r.Version < batchedAddVersion {
				return []*addRequest{r}
			}
			return coordination.SplitBy(r, func(r *addRequest) *[]kmsg.AddPartitionsToTxnRequestTransaction { return &r.Transactions })
		},
		Merge: func(whole, part *addResponse) { whole.Transactions = append(whole.Transactions, part.Transactions...) },
	})
}

// transactionOf returns the only transaction of a request, in the batched form.
// A request with several has already been split by the routing above.
func transactionOf(req *addRequest) kmsg.AddPartitionsToTxnRequestTransaction {
	if req.Version >= batchedAddVersion {
		return req.Transactions[0]
	}
	t := kmsg.AddPartitionsToTxnRequestTransaction{TransactionalID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch}
	for _, topic := range req.Topics {
		t.Topics = append(t.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic(topic))
	}
	return t
}

// rejectUnknownPartitions answers a request that has unknown partitions. The others get OPERATION_NOT_ATTEMPTED.
func rejectUnknownPartitions(req *addRequest, image metadata.Image) (*addResponse, bool) {
	failed := map[Partition]error{}
	for _, topic := range transactionOf(req).Topics {
		for _, index := range topic.Partitions {
			p := Partition{topic.Topic, index}
			if metadata.IsTrashName(p.Topic) || !partitionExists(image, p, &topic.UnknownTags) {
				failed[p] = metadata.ErrUnknownTopic
			}
		}
	}
	if len(failed) == 0 {
		return nil, false
	}
	return newAddResponse(req, failed, metadata.ErrNotAttempted), true
}

// addPartitionsToTxn serves AddPartitionsToTxn. It adds all partitions to the transaction or none. With
// VerifyOnly it only reports, for each partition, whether it is in the transaction.
func (s *shard) addPartitionsToTxn(_ *wire.Request, req *addRequest, at eventTime, fx *effects) (*addResponse, error) {
	if resp, rejected := rejectUnknownPartitions(req, s.image); rejected {
		return resp, nil
	}
	txn := transactionOf(req)
	var partitions []Partition
	failed := map[Partition]error{}
	for _, topic := range txn.Topics {
		for _, index := range topic.Partitions {
			partitions = append(partitions, Partition{topic.Topic, index})
		}
	}

	// The sender reveals the version of the transaction protocol. In transaction version 2 (KIP-890) the partition
	// leaders add partitions, with batched requests. In the classic protocol the client adds them.
	owner := producerOf(txn.ProducerID, txn.ProducerEpoch)
	var err error
	switch {
	case txn.VerifyOnly:
		err = s.verifyPartitions(txn.TransactionalID, owner, partitions, failed, at, fx)
	case req.Version >= batchedAddVersion:
		err = s.addPartitions(txn.TransactionalID, owner, partitions, ProtocolV2, at, fx)
	default:
		err = s.addPartitions(txn.TransactionalID, owner, partitions, protocolClassic, at, fx)
	}
	if err != nil {
		const producerFencedVersion = 2
		return nil, downgradeFencedError(producerFencedVersion, req, err)
	}
	return newAddResponse(req, failed, nil), nil
}

// verifyPartitions adds to failed the partitions that are not in the producer's ongoing transaction. It returns an
// error if the transactional id is unknown, or owner is not its current producer. A transaction whose
// markers are still being written counts as ended.
func (s *shard) verifyPartitions(id string, owner Producer, partitions []Partition, failed map[Partition]error, at eventTime, fx *effects) error {
	st, err := s.stateAfterMarkers(id)
	if err := cmp.Or(err, st.checkOwner(owner)); err != nil {
		return err
	}
	for _, p := range partitions {
		if !st.hasPartition(p) {
			assert.Reached("transaction: verification failed")
			failed[p] = wire.ErrTransactionAbortable
		} else if st.noteTopicIDs(s.image, []Partition{p}) { // the name has passed to another topic
			writeState(id, st, nil, at, fx)
		}
	}
	return nil
}

// addPartitions adds partitions to the producer's transaction, and begins one if there is none. It writes no record
// if the transaction already has all of them. It fails like verifyPartitions, and also, with a retriable
// error, while the markers of the previous transaction are still being written.
func (s *shard) addPartitions(id string, owner Producer, partitions []Partition, version int16, at eventTime, fx *effects) error {
	st, err := s.stateAfterMarkers(id)
	if err := cmp.Or(err, st.checkOwner(owner), s.checkNotRestored(id, owner), s.checkNoPendingMarkers(id)); err != nil {
		return err
	}
	isNew := func(p Partition) bool { return !st.hasPartition(p) }
	newTopic := st.noteTopicIDs(s.image, partitions)
	if st.status == ongoing && !newTopic && !slices.ContainsFunc(partitions, isNew) {
		return nil
	}
	if st.status != ongoing {
		st.status = ongoing
		st.startedAt = at.Time()
		s.setDeadline(id, st, at)
	}
	st.partitions = sortedSet(slices.Concat(st.partitions, partitions))
	st.version = version
	writeState(id, st, nil, at, fx)
	return nil
}

// newAddResponse builds a response in which each partition in failed has its error, and every other
// partition has defaultErr, which may be nil.
func newAddResponse(req *addRequest, failed map[Partition]error, defaultErr error) *addResponse {
	code := func(topic string, index int32) int16 {
		return wire.Code(cmp.Or(failed[Partition{topic, index}], defaultErr))
	}
	resp := &addResponse{Version: req.Version}
	for _, topic := range req.Topics {
		respTopic := kmsg.AddPartitionsToTxnResponseTopic{Topic: topic.Topic}
		for _, index := range topic.Partitions {
			respTopic.Partitions = append(respTopic.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{
				Partition: index, ErrorCode: code(topic.Topic, index),
			})
		}
		resp.Topics = append(resp.Topics, respTopic)
	}
	for _, t := range req.Transactions {
		result := kmsg.AddPartitionsToTxnResponseTransaction{TransactionalID: t.TransactionalID}
		for _, topic := range t.Topics {
			respTopic := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: topic.Topic}
			for _, index := range topic.Partitions {
				respTopic.Partitions = append(respTopic.Partitions, kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{
					Partition: index, ErrorCode: code(topic.Topic, index),
				})
			}
			result.Topics = append(result.Topics, respTopic)
		}
		resp.Transactions = append(resp.Transactions, result)
	}
	return resp
}
