package actor

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

// buildBatch makes the batch of an append. cfg.Boundary, the generator of edge cases, may change each record's
// timestamp and key, and add headers.
func (a *Actor) buildBatch(op workloads.Append) record.Batch {
	builder := record.NewBuilder()
	now := a.cfg.WallClock()
	for _, v := range op.Values {
		a.cfg.Boundary.Append(builder, a.rng, now, workloads.RecordKey(v), workloads.AppendPayload(nil, v, op.Size))
	}
	var options record.Options
	if op.Idempotent {
		producer := a.producer
		producer.BaseSequence = a.sequences[op.Partition]
		options.Producer = &producer
	}
	return a.cfg.BuildBatch(builder, options, a.rng)
}

// produce sends the operation's batch once. Only an idempotent producer retries, with the same
// batch.
func (a *Actor) produce(op workloads.Append) {
	if op.Idempotent && !a.hasProducerID {
		a.initProducerID()
		return
	}
	if a.batch == nil {
		a.batch = a.buildBatch(op)
	}
	// The broker's timeout is half the client's, so that its response normally arrives first.
	req := kafka.ProduceRequest(op.Partition, a.batch, a.cluster.Timeout/2)
	req.Acks = int16(op.Acks)
	batch := a.batch
	a.cluster.SendToLeader(op.Partition, nil, req, func(resp kmsg.Response, err error) {
		switch {
		case a.op == nil: // the actor has abandoned the operation
		case errors.Is(err, kafka.ErrNotSent) && !op.Idempotent:
			a.finish(workloads.Result{Outcome: history.Failed, Note: err.Error()})
		case err != nil:
			a.handleUnknownOutcome(op, err.Error())
		case resp == nil:
			// With acks=0 there is no response. The timer event ends the operation as unknown.
			a.k.After(0, a, eventSentWithoutAcks, 0)
		default:
			a.handleProduce(op, batch, resp.(*kmsg.ProduceResponse))
		}
	})
}

// handleUnknownOutcome handles an attempt whose outcome is unknown. A plain producer ends the operation. An idempotent
// one retries, or sometimes acts as if its process had restarted.
func (a *Actor) handleUnknownOutcome(op workloads.Append, note string) {
	if !op.Idempotent {
		a.finish(workloads.Result{Outcome: history.Unknown, Note: note})
		return
	}
	if a.rng.IntN(100) < a.cfg.RestartPercent {
		a.resetProducer()
		a.finish(workloads.Result{Outcome: history.Unknown, Note: "producer restarted: " + note})
		return
	}
	a.scheduleRetry()
}

// resetProducer discards the idempotent producer's state, so that the next append requests a new producer id.
func (a *Actor) resetProducer() {
	a.hasProducerID = false
	clear(a.sequences)
}

// handleProduce handles a Produce response. The error code decides whether the append succeeded,
// certainly failed, or has an unknown outcome.
func (a *Actor) handleProduce(op workloads.Append, batch record.Batch, resp *kmsg.ProduceResponse) {
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].Partition != op.Partition.Index {
		a.cluster.Violate("Produce response does not match the requested partitions")
		a.handleUnknownOutcome(op, "wrong partitions")
		return
	}
	got := resp.Topics[0].Partitions[0]
	a.invalidateLeaderOn(op.Partition, got.ErrorCode)
	isrTooSmall := got.ErrorCode == kafka.CodeNotEnoughReplicas || got.ErrorCode == kafka.CodeNotEnoughReplicasAfterAppend
	if isrTooSmall && op.Acks != workloads.AcksAll {
		a.cluster.Violate(fmt.Sprintf("Produce with acks=%d fails with NOT_ENOUGH_REPLICAS", op.Acks))
	}
	switch got.ErrorCode {
	case 0:
		if op.Idempotent {
			a.sequences[op.Partition] = a.sequences[op.Partition].Add(int32(len(op.Values)))
		}
		if op.Acks == workloads.AcksAll {
			a.watcher.Acked(op.Partition, record.Offset(got.BaseOffset), batch)
		}
		a.finish(workloads.Result{Outcome: history.OK, Base: history.Offset(got.BaseOffset)})
	case kafka.CodeOutOfOrderSequence, kafka.CodeUnknownProducer, kafka.CodeDuplicateSequence:
		// The actor's sequences are correct, so this is a violation unless the checker knows why the broker
		// may have lost them.
		a.watcher.Refused(op.Partition, kafka.CodeName(got.ErrorCode))
		a.resetProducer()
		a.finish(workloads.Result{Outcome: history.Unknown, Note: kafka.CodeName(got.ErrorCode)})
	case kafka.CodeUnknownServer, kafka.CodeTimedOut, kafka.CodeNotEnoughReplicasAfterAppend, kafka.CodeNotLeader:
		// The batch may have been appended, in the last case before the leader changed.
		a.handleUnknownOutcome(op, kafka.CodeName(got.ErrorCode))
	case kafka.CodeStorageError, kafka.CodeUnknownTopic, kafka.CodeNotEnoughReplicas, kafka.CodeLeaderNotAvailable,
		kafka.CodeFencedLeaderEpoch, kafka.CodeUnknownLeaderEpoch, kafka.CodeUnknownTopicID, kafka.CodeBrokerNotAvailable:
		// These errors are retriable, and this attempt certainly had no effect.
		if op.Idempotent {
			a.scheduleRetry()
			return
		}
		a.fail(kafka.CodeName(got.ErrorCode))
	default:
		if op.Idempotent { // an earlier attempt may have succeeded
			a.resetProducer()
			a.finish(workloads.Result{Outcome: history.Unknown, Note: kafka.CodeName(got.ErrorCode)})
			return
		}
		a.fail(kafka.CodeName(got.ErrorCode))
	}
}

// initProducerID gets a producer id and continues the append.
func (a *Actor) initProducerID() {
	a.cluster.Send(kafka.InitProducerIDRequest(), func(resp kmsg.Response, err error) {
		if a.op == nil {
			return
		}
		if err != nil {
			a.scheduleRetry()
			return
		}
		r := resp.(*kmsg.InitProducerIDResponse)
		if r.ErrorCode != 0 {
			a.scheduleRetry()
			return
		}
		a.producer = record.Producer{ID: record.ProducerID(r.ProducerID), Epoch: record.ProducerEpoch(r.ProducerEpoch)}
		a.hasProducerID = true
		clear(a.sequences)
		a.watcher.Issued(a.producer.ID, a.producer.Epoch)
		a.attempt()
	})
}
