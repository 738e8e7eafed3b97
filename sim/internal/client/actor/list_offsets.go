package actor

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

// listOffsets lists the start or the end of a log.
func (a *Actor) listOffsets(p history.Partition, timestamp record.Timestamp) workloads.Result {
	req := kafka.ListOffsetsRequest(p, timestamp, a.drawLeaderEpoch(p))
	resp, err := a.sendOrMisroute(kafka.LeaderOf(p), req)
	if err != nil {
		return failed(err.Error())
	}
	r := resp.(*kmsg.ListOffsetsResponse)
	if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		return failed("wrong partitions")
	}
	switch got := r.Topics[0].Partitions[0]; {
	case got.ErrorCode != 0:
		return failed(kafka.CodeName(got.ErrorCode))
	case timestamp == kafka.EarliestTimestamp:
		return workloads.Result{Start: history.Offset(got.Offset)}
	default:
		return workloads.Result{End: history.Offset(got.Offset)}
	}
}
