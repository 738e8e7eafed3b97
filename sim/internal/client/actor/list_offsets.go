package actor

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

// listOffsets sends one ListOffsets request for a timestamp, and ends the operation. toResult
// converts the returned offset to the operation's result.
func (a *Actor) listOffsets(p history.Partition, timestamp record.Timestamp, toResult func(history.Offset) workloads.Result) {
	req := kafka.ListOffsetsRequest(p, timestamp, a.drawLeaderEpoch(p))
	a.sendToLeaderOrRandomNode(p, req, func(resp kmsg.Response, err error) {
		if err != nil {
			a.fail(err.Error())
			return
		}
		r := resp.(*kmsg.ListOffsetsResponse)
		if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			a.fail("wrong partitions")
			return
		}
		if got := r.Topics[0].Partitions[0]; got.ErrorCode != 0 {
			a.invalidateLeaderOn(p, got.ErrorCode)
			a.fail(kafka.CodeName(got.ErrorCode))
		} else {
			a.finish(toResult(history.Offset(got.Offset)))
		}
	})
}
