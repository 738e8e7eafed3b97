package actor

import (
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

// read sends one Fetch with random wait and session settings, without retries.
func (a *Actor) read(op workloads.Read) {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID = -1
	req.MaxWaitMillis = int32(a.rng.Int64N(int64(a.cfg.MaxWait/time.Millisecond) + 1))
	req.MinBytes = int32(a.rng.IntN(2))
	req.MaxBytes = 1 << 20
	// Epoch -1 fetches without a session, and 0 asks for a new one (KIP-227).
	req.SessionEpoch = int32(a.rng.IntN(2)) - 1
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition = op.Partition.Index
	part.FetchOffset = int64(op.From)
	part.PartitionMaxBytes = op.MaxBytes
	part.CurrentLeaderEpoch = a.epoch(op.Partition)
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic = op.Partition.Topic
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	a.cluster.AskLeader(op.Partition, nil, req, func(resp kmsg.Response, err error) {
		switch {
		case a.op == nil: // abandoned
		case err != nil:
			a.failed(err.Error())
		default:
			a.fetched(op, resp.(*kmsg.FetchResponse))
		}
	})
}

// fetched ends a read with the result in a Fetch response. OFFSET_OUT_OF_RANGE is a valid result, since
// it says something about the log. Every other error makes the read fail.
func (a *Actor) fetched(op workloads.Read, resp *kmsg.FetchResponse) {
	if resp.ErrorCode != 0 {
		a.failed(kafka.CodeName(resp.ErrorCode))
		return
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].Partition != op.Partition.Index {
		a.failed("wrong partitions")
		return
	}
	p := resp.Topics[0].Partitions[0]
	if p.ErrorCode == kafka.CodeOutOfRange {
		a.watch.OutOfRange(op.Partition, record.Offset(op.From))
		a.finish(workloads.Result{Outcome: history.OK, OutOfRange: true, Next: op.From, End: history.NoOffset, Start: kafka.LogStart(resp.Version, p.LogStartOffset)})
		return
	}
	if p.ErrorCode != 0 {
		a.noteError(op.Partition, p.ErrorCode)
		a.failed(kafka.CodeName(p.ErrorCode))
		return
	}
	r, err := a.records(op, p.RecordBatches)
	if err != nil {
		// Report that the broker served corrupt or wrong bytes.
		a.watch.Spoiled(op.Partition, record.Offset(op.From), err.Error())
		a.failed(err.Error())
		return
	}
	r.End = history.Offset(p.HighWatermark) // -1 if the leader does not know it yet
	r.Start = kafka.LogStart(resp.Version, p.LogStartOffset)
	a.finish(r)
}

// records decodes the fetched batches, which must be contiguous and begin with the one that
// holds the fetch offset. It reports each to the checker.
func (a *Actor) records(op workloads.Read, p []byte) (workloads.Result, error) {
	r := workloads.Result{Outcome: history.OK, Next: op.From}
	for first := true; len(p) > 0; first = false {
		b, rest, err := record.Cut(p)
		if errors.Is(err, record.ErrShort) {
			return r, fmt.Errorf("batch after %d: %w", r.Next, err) // pawl sends whole batches only
		}
		if err != nil {
			return r, err
		}
		p = rest
		// The batch is wrong if it ends at or before the fetch offset, if it does not continue the
		// previous batch, or if it begins after the next expected offset.
		if b.NextOffset() <= record.Offset(op.From) || !first && b.BaseOffset() != record.Offset(r.Next) || b.BaseOffset() > record.Offset(r.Next) {
			return r, fmt.Errorf("batch [%d, %d) after offset %d: %w", b.BaseOffset(), b.NextOffset(), r.Next, kafka.ErrWrongBatch)
		}
		// The checker rejects a batch whose base offset is corrupt, which no CRC reveals.
		if !a.watch.Served(op.Partition, b) {
			return r, kafka.ErrWrongOffset
		}
		if err := a.unpack(op, b, &r); err != nil {
			return r, err
		}
		r.Next = history.Offset(b.NextOffset())
	}
	return r, nil
}

// unpack adds a batch's records from the fetch offset on to r.
func (a *Actor) unpack(op workloads.Read, b record.Batch, r *workloads.Result) error {
	payload := b.Payload()
	if b.Codec() != 0 {
		var err error
		if payload, err = codec.Decompress(b.Codec(), payload, 1<<24); err != nil {
			return err
		}
	}
	return record.Walk(payload, b.Count(), func(rec record.Record) error {
		offset := history.Offset(b.BaseOffset()) + history.Offset(rec.OffsetDelta)
		v, err := workloads.ParsePayload(rec.Value)
		if err != nil {
			return fmt.Errorf("offset %d: %w", offset, err)
		}
		if offset >= op.From {
			r.Records = append(r.Records, history.Record{Offset: offset, Value: v})
		}
		return nil
	})
}
