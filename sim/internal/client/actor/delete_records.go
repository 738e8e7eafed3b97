package actor

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

// deleteRecords sends one DeleteRecords request, without retries. After a timeout or a leader
// change its outcome is unknown.
func (a *Actor) deleteRecords(op workloads.DeleteRecords) {
	req := kmsg.NewPtrDeleteRecordsRequest()
	// A random timeout, up to the client's own, lets some requests time out in the broker.
	req.TimeoutMillis = int32(a.rng.Int64N(int64(a.cluster.Timeout/time.Millisecond) + 1))
	part := kmsg.NewDeleteRecordsRequestTopicPartition()
	part.Partition, part.Offset = op.Partition.Index, int64(op.Below)
	topic := kmsg.NewDeleteRecordsRequestTopic()
	topic.Topic = op.Partition.Topic
	topic.Partitions = append(topic.Partitions, part)
	req.Topics = append(req.Topics, topic)
	// Tell the checker first that these records may now disappear.
	a.watch.Deleting(op.Partition, record.Offset(op.Below))
	known := a.watch.Known(op.Partition)
	a.askLeaderOrOther(op.Partition, req, func(resp kmsg.Response, err error) {
		switch {
		case a.op == nil: // abandoned
		case errors.Is(err, kafka.ErrNotSent):
			a.failed(err.Error())
		case err != nil:
			a.finish(workloads.Result{Outcome: history.Unknown, Note: err.Error()})
		default:
			a.deleted(op, known, resp.(*kmsg.DeleteRecordsResponse))
		}
	})
}

// deleted handles the response. known is the end of the records that clients had seen when the
// request was sent. A response that implies a lower high watermark is stale, which watch.Ends
// checks.
func (a *Actor) deleted(op workloads.DeleteRecords, known record.Offset, resp *kmsg.DeleteRecordsResponse) {
	p := op.Partition
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].Partition != p.Index {
		a.cluster.Violate("DeleteRecords response does not match the requested partitions")
		a.failed("wrong partitions")
		return
	}
	got := resp.Topics[0].Partitions[0]
	a.noteError(p, got.ErrorCode)
	switch got.ErrorCode {
	case 0:
		if op.Below < 0 { // up to the high watermark
			a.watch.Ends(p, known, record.Offset(got.LowWatermark))
		}
		a.watch.Deleted(p, record.Offset(got.LowWatermark))
		a.finish(workloads.Result{Outcome: history.OK, Start: history.Offset(got.LowWatermark)})
	case kafka.CodeOutOfRange:
		a.watch.Ends(p, known, record.Offset(op.Below)-1) // the high watermark is less than op.Below
		a.failed(kafka.CodeName(got.ErrorCode))
	case kafka.CodeUnknownTopic:
		a.failed(kafka.CodeName(got.ErrorCode))
	default:
		a.finish(workloads.Result{Outcome: history.Unknown, Note: kafka.CodeName(got.ErrorCode)})
	}
}
