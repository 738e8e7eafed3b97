package actor

import (
	"errors"
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/kclient"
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
		a.cfg.Boundary.Append(builder, a.client.Rand, now, workloads.RecordKey(v), workloads.AppendPayload(nil, v, op.Size))
	}
	var options record.Options
	if op.Idempotent {
		producer := a.producer
		producer.BaseSequence = a.sequences[op.Partition]
		options.Producer = &producer
	}
	return a.cfg.BuildBatch(builder, options, a.client.Rand)
}

// produce appends a batch. Only an idempotent producer retries, with the same batch.
func (a *Actor) produce(op workloads.Append) (result workloads.Result) {
	untilDone := kclient.Retry{MaxBackoff: 50 * time.Millisecond}
	if op.Idempotent && !a.hasProducerID {
		clear(a.sequences)
		_ = a.client.Retry(untilDone, func() (err error) {
			a.producer, err = a.client.InitProducerID(a.watcher)
			return err
		})
		a.hasProducerID = true
	}
	batch := a.buildBatch(op)
	_ = a.client.Retry(untilDone, func() error {
		var retriable bool
		if result, retriable = a.sendBatch(op, batch); !retriable || !op.Idempotent {
			return nil
		}
		if result.Outcome == history.Unknown && a.client.Rand.IntN(100) < a.cfg.RestartPercent {
			a.hasProducerID = false
			result = unknown("producer restarted: " + result.Note)
			return nil
		}
		return kclient.Transient(errors.New(result.Note))
	})
	return result
}

// sendBatch makes one attempt at an append.
func (a *Actor) sendBatch(op workloads.Append, batch record.Batch) (result workloads.Result, retriable bool) {
	// The broker's timeout is half the client's, so that its response normally arrives first.
	req := kafka.ProduceRequest(op.Partition, batch, a.client.Conns.Timeout/2)
	req.Acks = int16(op.Acks)
	resp, err := a.client.SendToLeader(op.Partition, req)
	got := kafka.ProducedPartition(resp)
	switch {
	case err != nil && op.Idempotent: // an earlier attempt may have been sent
		return unknown(err.Error()), true
	case err != nil:
		return unanswered(err), true
	case req.Acks == 0:
		a.client.Sleep(0) // lets the connection send its other queued requests first
		return unknown("acks=0"), false
	case got == nil || got.Partition != op.Partition.Index:
		a.client.Conns.Violate("Produce response does not match the requested partitions")
		return unknown("wrong partitions"), true
	}
	isrTooSmall := got.ErrorCode == kafka.CodeNotEnoughReplicas || got.ErrorCode == kafka.CodeNotEnoughReplicasAfterAppend
	if isrTooSmall && op.Acks != workloads.AcksAll {
		a.client.Conns.Violate(fmt.Sprintf("Produce with acks=%d fails with NOT_ENOUGH_REPLICAS", op.Acks))
	}
	switch got.ErrorCode {
	case 0:
		if op.Idempotent {
			a.sequences[op.Partition] = a.sequences[op.Partition].Add(int32(len(op.Values)))
		}
		if op.Acks == workloads.AcksAll {
			a.watcher.Acked(op.Partition, record.Offset(got.BaseOffset), batch)
		}
		return workloads.Result{Outcome: history.OK, Base: history.Offset(got.BaseOffset)}, false
	case kafka.CodeOutOfOrderSequence, kafka.CodeUnknownProducer, kafka.CodeDuplicateSequence:
		// The actor's sequences are correct, so this is a violation unless the checker knows why the broker
		// may have lost them.
		a.watcher.Refused(op.Partition, kafka.CodeName(got.ErrorCode))
		a.hasProducerID = false
		return unknown(kafka.CodeName(got.ErrorCode)), false
	case kafka.CodeUnknownServer, kafka.CodeTimedOut, kafka.CodeNotEnoughReplicasAfterAppend, kafka.CodeNotLeader:
		// The batch may have been appended, in the last case before the leader changed.
		return unknown(kafka.CodeName(got.ErrorCode)), true
	case kafka.CodeStorageError, kafka.CodeUnknownTopic, kafka.CodeNotEnoughReplicas, kafka.CodeLeaderNotAvailable,
		kafka.CodeFencedLeaderEpoch, kafka.CodeUnknownLeaderEpoch, kafka.CodeUnknownTopicID, kafka.CodeBrokerNotAvailable:
		// These errors are retriable, and this attempt certainly had no effect.
		return failed(kafka.CodeName(got.ErrorCode)), true
	}
	if op.Idempotent { // an earlier attempt may have succeeded
		a.hasProducerID = false
		return unknown(kafka.CodeName(got.ErrorCode)), false
	}
	return failed(kafka.CodeName(got.ErrorCode)), false
}
