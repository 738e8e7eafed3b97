package actor

import (
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

// read sends one Fetch with random wait and session settings, without retries. OFFSET_OUT_OF_RANGE is a valid
// result, since it says something about the log. Every other error makes the read fail.
func (a *Actor) read(op workloads.Read) workloads.Result {
	req := kafka.FetchRequest(op.Partition, record.Offset(op.From), a.cfg.Boundary.ByteLimit(a.client.Rand, op.MaxBytes, 0))
	req.MaxWaitMillis = int32(a.client.Rand.Int64N(int64(a.cfg.MaxWait/time.Millisecond) + 1))
	req.MinBytes = int32(a.client.Rand.IntN(2))
	req.SessionEpoch = int32(a.client.Rand.IntN(2)) - 1 // 0 asks for a new session (KIP-227)
	req.Topics[0].Partitions[0].CurrentLeaderEpoch = a.drawLeaderEpoch(op.Partition)
	resp, err := a.client.SendToLeader(op.Partition, req)
	if err != nil {
		return failed(err.Error())
	}
	if code := resp.(*kmsg.FetchResponse).ErrorCode; code != 0 {
		return failed(kafka.CodeName(code))
	}
	got := kafka.FetchedPartition(resp)
	if got == nil || got.Partition != op.Partition.Index {
		return failed("wrong partitions")
	}
	if got.ErrorCode == kafka.CodeOffsetOutOfRange {
		a.watcher.OutOfRange(op.Partition, record.Offset(op.From))
		return workloads.Result{
			Outcome:    history.OK,
			OutOfRange: true,
			Next:       op.From,
			End:        history.NoOffset,
			Start:      kafka.LogStart(resp.GetVersion(), got.LogStartOffset),
		}
	}
	if got.ErrorCode != 0 {
		return failed(kafka.CodeName(got.ErrorCode))
	}
	result, err := a.decodeBatches(op, got.RecordBatches)
	if err != nil {
		// Report that the broker served corrupt or wrong bytes.
		a.watcher.Spoiled(op.Partition, record.Offset(op.From), err.Error())
		return failed(err.Error())
	}
	result.End = history.Offset(got.HighWatermark) // -1 if the leader does not know it yet
	result.Start = kafka.LogStart(resp.GetVersion(), got.LogStartOffset)
	return result
}

// decodeBatches decodes the fetched batches, which must be contiguous and begin with the one that
// holds the fetch offset. It reports each to the checker.
func (a *Actor) decodeBatches(op workloads.Read, data []byte) (workloads.Result, error) {
	result := workloads.Result{Outcome: history.OK, Next: op.From}
	for first := true; len(data) > 0; first = false {
		b, rest, err := record.Cut(data)
		if errors.Is(err, record.ErrShort) {
			return result, fmt.Errorf("batch after %d: %w", result.Next, err) // pawl sends whole batches only
		}
		if err != nil {
			return result, err
		}
		data = rest
		// The batch is wrong if it ends at or before the fetch offset, if it does not continue the
		// previous batch, or if it begins after the next expected offset.
		expected := record.Offset(result.Next)
		endsTooEarly := b.NextOffset() <= record.Offset(op.From)
		discontiguous := !first && b.BaseOffset() != expected
		if endsTooEarly || discontiguous || b.BaseOffset() > expected {
			return result, fmt.Errorf("batch [%d, %d) after offset %d: %w", b.BaseOffset(), b.NextOffset(), result.Next, kafka.ErrWrongBatch)
		}
		// The checker rejects a batch whose base offset is corrupt, which no CRC reveals.
		accepted := a.watcher.Served(op.Partition, b)
		if !accepted {
			return result, kafka.ErrWrongOffset
		}
		if err := a.appendRecords(op, b, &result); err != nil {
			return result, err
		}
		result.Next = history.Offset(b.NextOffset())
	}
	return result, nil
}

// appendRecords adds a batch's records from the fetch offset on to result.
func (a *Actor) appendRecords(op workloads.Read, b record.Batch, result *workloads.Result) error {
	if b.Control() {
		result.Records = append(result.Records, history.Record{Offset: history.Offset(b.BaseOffset()), Value: MarkerValue(b)})
		return nil
	}
	for rec, err := range codec.Records(b, math.MaxInt32) {
		if err != nil {
			return err
		}
		v, err := workloads.ParsePayload(rec.Value)
		if err != nil {
			return fmt.Errorf("offset %d: %w", rec.Offset, err)
		}
		if offset := history.Offset(rec.Offset); offset >= op.From {
			result.Records = append(result.Records, history.Record{Offset: offset, Value: v})
		}
	}
	return nil
}

// MarkerValue returns the value that stands for a transaction marker in a history. It encodes the offset and the outcome.
func MarkerValue(b record.Batch) history.Value {
	v := 1<<63 | history.Value(b.BaseOffset())<<1
	if marker, _ := b.Marker(); marker.Commit {
		v++
	}
	return v
}
