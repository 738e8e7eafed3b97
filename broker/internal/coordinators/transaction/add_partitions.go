package transaction

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/assert"
)

// brokerAddVersion is the first version of AddPartitionsToTxn that partition leaders send.
// It batches transactions and can verify without adding.
const brokerAddVersion = 4

type (
	addRequest  = kmsg.AddPartitionsToTxnRequest
	addResponse = kmsg.AddPartitionsToTxnResponse
)

func init() {
	register((*shard).addPartitionsToTxn, coordination.Routing[*addRequest, *addResponse]{
		Key: func(r *addRequest) (string, error) { return validID(transactionOf(r).TransactionalID) },
		Split: func(r *addRequest) []*addRequest {
			if r.Version < brokerAddVersion {
				return []*addRequest{r}
			}
			return coordination.SplitBy(r, func(r *addRequest) *[]kmsg.AddPartitionsToTxnRequestTransaction { return &r.Transactions })
		},
		Merge: func(whole, part *addResponse) { whole.Transactions = append(whole.Transactions, part.Transactions...) },
	})
}

// transactionOf returns the only transaction of a request, in the batched form.
func transactionOf(req *addRequest) kmsg.AddPartitionsToTxnRequestTransaction {
	if req.Version >= brokerAddVersion {
		return req.Transactions[0]
	}
	t := kmsg.AddPartitionsToTxnRequestTransaction{TransactionalID: req.TransactionalID, ProducerID: req.ProducerID, ProducerEpoch: req.ProducerEpoch}
	for _, topic := range req.Topics {
		t.Topics = append(t.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic(topic))
	}
	return t
}

// addPartitionsToTxn serves AddPartitionsToTxn. It adds all partitions to the transaction or none. With
// VerifyOnly it only reports, for each partition, whether it is in the transaction.
func (s *shard) addPartitionsToTxn(_ *wire.Request, req *addRequest, at moment, fx *effects) (*addResponse, error) {
	t := transactionOf(req)
	var partitions []Partition
	failed := map[Partition]error{}
	for _, topic := range t.Topics {
		for _, index := range topic.Partitions {
			p := Partition{topic.Topic, index}
			if partitions = append(partitions, p); !known(s.image, p, &topic.UnknownTags) {
				failed[p] = metadata.ErrUnknownTopic
			}
		}
	}
	// If any partition is unknown, none is added, and the others get OPERATION_NOT_ATTEMPTED.
	if len(failed) > 0 {
		return newAddResponse(req, failed, metadata.ErrNotAttempted), nil
	}
	// The sender determines the transaction version that add records. Partition leaders add partitions only
	// in version 2 (the constant Version). In the classic protocol the client does.
	var err error
	switch owner := producerOf(t.ProducerID, t.ProducerEpoch); {
	case t.VerifyOnly:
		err = s.verify(t.TransactionalID, owner, partitions, failed)
	case req.Version >= brokerAddVersion:
		err = s.add(t.TransactionalID, owner, partitions, Version, at, fx)
	default:
		err = s.add(t.TransactionalID, owner, partitions, classicVersion, at, fx)
	}
	if err != nil {
		// Requests before version 2 get INVALID_PRODUCER_EPOCH instead of PRODUCER_FENCED.
		return nil, fencedSince(2, req, err)
	}
	return newAddResponse(req, failed, nil), nil
}

// verify adds to failed the partitions that are not in the producer's ongoing transaction. It returns an
// error if the transactional id is unknown, or owner is not its current producer. A transaction whose
// markers are still being written counts as ended (see shard.settled).
func (s *shard) verify(id string, owner Producer, partitions []Partition, failed map[Partition]error) error {
	st, err := s.settled(id)
	if err := cmp.Or(err, st.checkOwner(owner)); err != nil {
		return err
	}
	for _, p := range partitions {
		if !st.includes(p) {
			assert.Reached("transaction: verification failed")
			failed[p] = wire.ErrTransactionAbortable
		}
	}
	return nil
}

// add adds partitions to the producer's transaction, and begins one if there is none. It writes no record
// if the transaction already has all of them. It fails like verify, and also, with a retriable error from
// checkWritable, while the markers of the previous transaction are still being written.
func (s *shard) add(id string, owner Producer, partitions []Partition, version int16, at moment, fx *effects) error {
	st, err := s.settled(id)
	if err := cmp.Or(err, st.checkOwner(owner), s.checkWritable(id)); err != nil {
		return err
	}
	if st.status != ongoing {
		st.status, st.started = ongoing, at.Time()
		s.setDeadline(id, st, at)
	} else if !slices.ContainsFunc(partitions, func(p Partition) bool { return !st.includes(p) }) {
		return nil
	}
	st.partitions, st.version = sortedSet(slices.Concat(st.partitions, partitions)), version
	write(id, st, nil, at, fx)
	return nil
}

// newAddResponse builds a response in which each partition in failed has its error, and every other
// partition has the error others, which may be nil.
func newAddResponse(req *addRequest, failed map[Partition]error, others error) *addResponse {
	code := func(topic string, index int32) int16 {
		return wire.Code(cmp.Or(failed[Partition{topic, index}], others))
	}
	resp := &addResponse{Version: req.Version}
	for _, topic := range req.Topics {
		rt := kmsg.AddPartitionsToTxnResponseTopic{Topic: topic.Topic}
		for _, index := range topic.Partitions {
			rt.Partitions = append(rt.Partitions, kmsg.AddPartitionsToTxnResponseTopicPartition{Partition: index, ErrorCode: code(topic.Topic, index)})
		}
		resp.Topics = append(resp.Topics, rt)
	}
	for _, t := range req.Transactions {
		result := kmsg.AddPartitionsToTxnResponseTransaction{TransactionalID: t.TransactionalID}
		for _, topic := range t.Topics {
			rt := kmsg.AddPartitionsToTxnResponseTransactionTopic{Topic: topic.Topic}
			for _, index := range topic.Partitions {
				rt.Partitions = append(rt.Partitions, kmsg.AddPartitionsToTxnResponseTransactionTopicPartition{Partition: index, ErrorCode: code(topic.Topic, index)})
			}
			result.Topics = append(result.Topics, rt)
		}
		resp.Transactions = append(resp.Transactions, result)
	}
	return resp
}
