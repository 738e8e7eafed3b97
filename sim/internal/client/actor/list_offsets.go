package actor

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/workloads"
)

// list sends one ListOffsets request for the timestamp at, and ends the operation. result
// converts the returned offset to the operation's result.
func (a *Actor) list(p history.Partition, at record.Timestamp, result func(history.Offset) workloads.Result) {
	a.askLeaderOrOther(p, kafka.ListOffset(p, at, a.epoch(p)), func(resp kmsg.Response, err error) {
		if err != nil {
			a.failed(err.Error())
			return
		}
		r := resp.(*kmsg.ListOffsetsResponse)
		if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			a.failed("wrong partitions")
			return
		}
		if got := r.Topics[0].Partitions[0]; got.ErrorCode != 0 {
			a.noteError(p, got.ErrorCode)
			a.failed(kafka.CodeName(got.ErrorCode))
		} else {
			a.finish(result(history.Offset(got.Offset)))
		}
	})
}
