package actor

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

// deleteRecords sends one DeleteRecords request, without retries. After a timeout or a leader
// change its outcome is unknown.
func (a *Actor) deleteRecords(op workloads.DeleteRecords) workloads.Result {
	// A random timeout, up to the client's own, lets some requests time out in the broker.
	timeout := time.Duration(a.client.Rand.Int64N(a.client.Conns.Timeout.Milliseconds()+1)) * time.Millisecond
	req := kafka.DeleteRecordsRequest(op.Partition, record.Offset(op.Below), timeout)
	// The watcher checks what all clients observe against each other. Tell it first that these records may disappear.
	a.watcher.Deleting(op.Partition, record.Offset(op.Below))
	// If the response reveals or bounds the high watermark, that must not be below what clients have seen by now.
	knownEnd := a.watcher.Known(op.Partition)
	resp, err := a.sendOrMisroute(kafka.LeaderOf(op.Partition), req)
	if err != nil {
		return unanswered(err)
	}
	r := resp.(*kmsg.DeleteRecordsResponse)
	p := op.Partition
	if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 || r.Topics[0].Partitions[0].Partition != p.Index {
		a.client.Conns.Violate("DeleteRecords response does not match the requested partitions")
		return failed("wrong partitions")
	}
	got := r.Topics[0].Partitions[0]
	switch got.ErrorCode {
	case 0:
		if op.Below < 0 { // up to the high watermark
			a.watcher.Ends(p, knownEnd, record.Offset(got.LowWatermark))
		}
		a.watcher.Deleted(p, record.Offset(got.LowWatermark))
		return workloads.Result{Outcome: history.OK, Start: history.Offset(got.LowWatermark)}
	case kafka.CodeOffsetOutOfRange:
		a.watcher.Ends(p, knownEnd, record.Offset(op.Below)-1) // the high watermark is less than op.Below
		return failed(kafka.CodeName(got.ErrorCode))
	case kafka.CodeUnknownTopic:
		return failed(kafka.CodeName(got.ErrorCode))
	default:
		return unknown(kafka.CodeName(got.ErrorCode))
	}
}
