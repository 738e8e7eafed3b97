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
func (a *Actor) deleteRecords(op workloads.DeleteRecords) {
	// A random timeout, up to the client's own, lets some requests time out in the broker.
	timeout := time.Duration(a.rng.Int64N(a.cluster.Timeout.Milliseconds()+1)) * time.Millisecond
	req := kafka.DeleteRecordsRequest(op.Partition, record.Offset(op.Below), timeout)
	// The watcher checks what all clients observe against each other. Tell it first that these records may disappear.
	a.watcher.Deleting(op.Partition, record.Offset(op.Below))
	knownEnd := a.watcher.Known(op.Partition)
	a.sendToLeaderOrRandomNode(op.Partition, req, a.onWriteResponse(func(resp kmsg.Response) {
		a.handleDeleteRecords(op, knownEnd, resp.(*kmsg.DeleteRecordsResponse))
	}))
}

// handleDeleteRecords handles the response. knownEnd is the end of the records that clients had seen when the
// request was sent. If the response reveals or bounds the high watermark, watcher.Ends checks that it is not lower.
func (a *Actor) handleDeleteRecords(op workloads.DeleteRecords, knownEnd record.Offset, resp *kmsg.DeleteRecordsResponse) {
	p := op.Partition
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 || resp.Topics[0].Partitions[0].Partition != p.Index {
		a.cluster.Violate("DeleteRecords response does not match the requested partitions")
		a.fail("wrong partitions")
		return
	}
	got := resp.Topics[0].Partitions[0]
	a.invalidateLeaderOn(p, got.ErrorCode)
	switch got.ErrorCode {
	case 0:
		if op.Below < 0 { // up to the high watermark
			a.watcher.Ends(p, knownEnd, record.Offset(got.LowWatermark))
		}
		a.watcher.Deleted(p, record.Offset(got.LowWatermark))
		a.finish(workloads.Result{Outcome: history.OK, Start: history.Offset(got.LowWatermark)})
	case kafka.CodeOffsetOutOfRange:
		a.watcher.Ends(p, knownEnd, record.Offset(op.Below)-1) // the high watermark is less than op.Below
		a.fail(kafka.CodeName(got.ErrorCode))
	case kafka.CodeUnknownTopic:
		a.fail(kafka.CodeName(got.ErrorCode))
	default:
		a.finish(workloads.Result{Outcome: history.Unknown, Note: kafka.CodeName(got.ErrorCode)})
	}
}
