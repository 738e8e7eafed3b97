package maelstrom

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file appends the records of Maelstrom's send operations. Maelstrom must be told whether a failed send may have
// taken effect, so each error is one of three: errUnavailable (no effect, and a retry may succeed), errRejected (no
// effect, and a retry will not help) or errUnknown (the record may have been appended).

// acksAll is Kafka's acks=all: the leader responds once every in-sync replica has the
// record.
const acksAll = -1

// producer is an idempotent producer. It has one batch in flight and retries it until the
// outcome is known; brokers discard the duplicates.
type producer struct {
	id           record.ProducerID
	epoch        record.ProducerEpoch
	nextSequence map[string]record.Sequence // the sequence number of the next batch, by topic
}

// producerPool holds the idle producers.
type producerPool struct {
	mu   sync.Mutex
	idle []*producer
}

// put returns a producer to the pool. The outcome of its last batch must be known: if that
// batch was not stored, the next would have a sequence gap.
func (p *producerPool) put(idle *producer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle = append(p.idle, idle)
}

func (p *producerPool) take() *producer {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := len(p.idle)
	if n == 0 {
		return nil
	}
	idle := p.idle[n-1]
	p.idle = p.idle[:n-1]
	return idle
}

// acquireProducer returns an idle producer, or a new one. An error matches errUnavailable.
func (s *service) acquireProducer(ctx context.Context) (*producer, error) {
	if idle := s.producers.take(); idle != nil {
		return idle, nil
	}
	resp, err := sendRequest[*kmsg.InitProducerIDResponse](ctx, s, anyBroker, kmsg.NewPtrInitProducerIDRequest())
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: producer id: %v", errUnavailable, err)
	}
	return &producer{record.ProducerID(resp.ProducerID), record.ProducerEpoch(resp.ProducerEpoch), map[string]record.Sequence{}}, nil
}

// produce appends one record, retrying until it is acknowledged, the error is permanent or
// ctx ends. An error matches errUnavailable or errRejected only if the record was certainly
// not appended.
func (s *service) produce(ctx context.Context, topic string, key, value []byte) (int64, error) {
	for {
		p, err := s.acquireProducer(ctx)
		if err == nil {
			return s.produceAs(ctx, p, topic, key, value)
		}
		if !backOff(ctx) {
			return 0, err
		}
	}
}

// produceAs sends one batch as producer p, and retries while the error is transient or the
// outcome unknown. If the outcome stays unknown, p is discarded instead of returned to the pool.
func (s *service) produceAs(ctx context.Context, p *producer, topic string, key, value []byte) (int64, error) {
	batch := record.NewBuilder().Append(record.Timestamp(time.Now().UnixMilli()), key, value).
		Build(record.Options{Producer: &record.Producer{ID: p.id, Epoch: p.epoch, BaseSequence: p.nextSequence[topic]}})
	var indeterminate error // error of an earlier attempt whose outcome is unknown
	for {
		offset, err := s.produceOnce(ctx, topic, batch)
		switch {
		case err == nil:
			p.nextSequence[topic]++
			s.producers.put(p)
			return offset, nil
		case errors.Is(err, errUnknown):
			indeterminate = err
		}
		// Resending the same batch is safe, because the broker discards a duplicate. A sequence
		// error counts as an unknown outcome, but no retry can resolve it.
		retriable := errors.Is(err, errUnavailable) || errors.Is(err, errUnknown) && !isSequenceError(err)
		if retriable && backOff(ctx) {
			continue
		}
		// Give up. If any attempt may have appended the batch, report that rather than a later
		// definite error, and discard p, whose next sequence number is unknown.
		if indeterminate != nil {
			return 0, indeterminate
		}
		s.producers.put(p)
		return 0, err
	}
}

// isSequenceError reports whether the broker rejected a batch because of the producer's id,
// epoch or sequence. A retry cannot succeed.
func isSequenceError(err error) bool {
	for _, target := range []error{kerr.OutOfOrderSequenceNumber, kerr.DuplicateSequenceNumber, kerr.InvalidProducerEpoch, kerr.UnknownProducerID} {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

// produceOnce sends a batch to the current leader.
func (s *service) produceOnce(ctx context.Context, topic string, batch record.Batch) (int64, error) {
	leader, err := s.findLeader(ctx, topic)
	if err != nil {
		return 0, err
	}
	return s.produceTo(ctx, leader, topic, batch)
}

func (s *service) produceTo(ctx context.Context, leader metadata.NodeID, topic string, batch record.Batch) (int64, error) {
	req := kmsg.NewPtrProduceRequest()
	req.Acks = s.acks
	req.TimeoutMillis = int32(s.attemptTimeout.Milliseconds())
	partition := kmsg.NewProduceRequestTopicPartition()
	partition.Records = batch
	t := kmsg.NewProduceRequestTopic()
	t.Topic, t.Partitions = topic, []kmsg.ProduceRequestTopicPartition{partition}
	req.Topics = []kmsg.ProduceRequestTopic{t}

	resp, err := sendRequest[*kmsg.ProduceResponse](ctx, s, leader, req)
	if err != nil {
		return 0, fmt.Errorf("produce to %s on node %d: %w", topic, leader, err)
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, fmt.Errorf("%w: unexpected partitions in a produce response", errUnknown)
	}
	p := resp.Topics[0].Partitions[0]
	if err := classifyError(p.ErrorCode); err != nil {
		return 0, fmt.Errorf("produce to %s on node %d: %w", topic, leader, err)
	}
	return p.BaseOffset, nil
}
