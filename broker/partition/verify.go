package partition

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	abortableVersion   = 11 // first Produce version that knows TRANSACTION_ABORTABLE
	implicitAddVersion = 12 // first that adds the partition to the transaction
)

// verifier holds back the batch that would open a transaction until the coordinator
// confirms that it will send a marker (KIP-890). A late batch would otherwise open a
// transaction that never ends.
type verifier struct {
	produces   *produceHandler
	lastID     uint64
	byID       map[uint64]*verification
	byProducer map[partitionProducer]*verification
}

type partitionProducer struct {
	partition *local.Partition
	producer  record.ProducerID
}

// A verification is the state of a Verification that awaits its response. The producer's later batches for the
// partition queue behind it, so that they keep their order.
type verification struct {
	key         partitionProducer
	leaderEpoch record.LeaderEpoch
	stale       bool          // a marker was appended, so the response may be about an ended transaction
	queue       []queuedBatch // in the order received; the first is being verified
}

type queuedBatch struct {
	slot produceSlot // the batch's Produce request, and its entry in the response
	wire.ProduceEntry
}

// start requests the verification of a batch.
func (v *verifier) start(p *local.Partition, b queuedBatch, out *Output) {
	b.slot.pin() // keeps the batch's memory until finish
	v.lastID++
	pending := &verification{key: partitionProducer{p, b.Batch.ProducerID()}, leaderEpoch: p.Replica.Epoch(), queue: []queuedBatch{b}}
	v.byID[v.lastID] = pending
	v.byProducer[pending.key] = pending
	out.Verify = append(out.Verify, Verification{
		ID: v.lastID, TransactionalID: *b.slot.request.transactionalID, Producer: b.Batch.ProducerID(), Epoch: b.Batch.ProducerEpoch(),
		Topic: p.Topic.Name, Partition: p.Index, Add: b.slot.request.resp.Version >= implicitAddVersion,
	})
}

// enqueue puts a batch behind its producer's pending verification, if there is one.
func (v *verifier) enqueue(p *local.Partition, b queuedBatch) bool {
	pending := v.byProducer[partitionProducer{p, b.Batch.ProducerID()}]
	if pending != nil {
		assert.Reached("partition: batch queued behind a verification")
		pending.queue = append(pending.queue, b)
		b.slot.pin()
	}
	return pending != nil
}

// markerAppended invalidates the pending verification of a transaction that the
// marker may have ended.
func (v *verifier) markerAppended(p *local.Partition, id record.ProducerID) {
	if pending := v.byProducer[partitionProducer{p, id}]; pending != nil {
		pending.stale = true
	}
}

// Verified takes the coordinator's response to a Verification, or the reason why
// there is none.
func (t *Table) Verified(id uint64, err error, at EventTime, out *Output) {
	t.verifier.finish(id, err, at, out)
}

// finish ends a verification, and appends or rejects the batches in its queue. result is nil if the
// coordinator has confirmed the partition.
func (v *verifier) finish(id uint64, result error, at EventTime, out *Output) {
	pending := v.byID[id]
	assert.That(pending != nil, "partition: verification finished twice")
	delete(v.byID, id)
	delete(v.byProducer, pending.key)
	p, epoch := pending.key.partition, pending.queue[0].Batch.ProducerEpoch()
	// A confirmation no longer holds if a marker was appended or the leader epoch has changed meanwhile.
	valid := result == nil && !pending.stale && p.Replica.Epoch() == pending.leaderEpoch
	if result == nil && !valid {
		assert.Reached("partition: verification overtaken by a marker or an election")
	}
	for _, b := range pending.queue {
		// The response covers only the batches with the producer epoch that was verified.
		r, covered := b.slot.request, b.Batch.ProducerEpoch() == epoch
		if r.completed || (covered && result != nil) {
			if !r.completed {
				b.slot.entry.LogStartOffset = -1
			}
			v.produces.rejectQueued(p, b, verificationError(result, r.resp.Version), at, out)
		} else {
			// Without a valid confirmation, resumeQueued starts another verification if the batch still needs one.
			v.produces.resumeQueued(p, b, covered && valid, at, out)
		}
		v.produces.unpin(b.slot.batchPin(), out)
	}
}

// verificationError maps a coordinator's error to one that the Produce version knows.
// As in Kafka, NOT_ENOUGH_REPLICAS stands for every error that is worth a retry.
func verificationError(err error, version int16) error {
	switch wire.Code(err) {
	case kerr.ProducerFenced.Code:
		return fmt.Errorf("%w: %v", producer.ErrFenced, err)
	case kerr.InvalidProducerEpoch.Code, kerr.InvalidProducerIDMapping.Code, kerr.InvalidTxnState.Code, kerr.InvalidRequest.Code:
		return err
	case kerr.TransactionAbortable.Code:
		if version >= abortableVersion {
			return err
		}
		return fmt.Errorf("%w: the partition was not added to the transaction", wire.ErrInvalidTxnState)
	case kerr.ConcurrentTransactions.Code:
		if version >= implicitAddVersion {
			return err
		}
	}
	return fmt.Errorf("%w: cannot verify that the partition is in the transaction: %v", wire.ErrNotEnoughReplicas, err)
}
