package partition

// OffsetForLeaderEpoch (key 23), versions 2 to 4.
//
// Behaviour:
//   - Returns the largest leader epoch up to the requested one, and the offset
//     where it ends (KIP-279); both are -1 for a future epoch or for -1. Consumers use it to
//     find out that the log was truncated under them (KIP-320).
//
// Versions: 3 adds the replica id, 4 is flexible.

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// OffsetForLeaderEpoch handles an OffsetForLeaderEpoch request.
func (t *Table) OffsetForLeaderEpoch(c wire.Caller, req *wire.Request, out *Output) {
	body := req.Body.(*kmsg.OffsetForLeaderEpochRequest)
	resp := kmsg.NewPtrOffsetForLeaderEpochResponse()
	resp.SetVersion(body.Version)
	for _, reqTopic := range body.Topics {
		respTopic := kmsg.NewOffsetForLeaderEpochResponseTopic()
		respTopic.Topic = reqTopic.Topic
		for _, requested := range reqTopic.Partitions {
			respPartition := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			respPartition.Partition = requested.Partition
			p, err := t.catalog.FindActiveLeader(reqTopic.Topic, requested.Partition, record.LeaderEpoch(requested.CurrentLeaderEpoch))
			if err != nil {
				respPartition.ErrorCode = wire.Code(err)
			} else if record.LeaderEpoch(requested.LeaderEpoch) != record.NoEpoch {
				epoch, end := p.Replica.EndOffsetFor(record.LeaderEpoch(requested.LeaderEpoch))
				respPartition.LeaderEpoch, respPartition.EndOffset = int32(epoch), int64(end)
			}
			respTopic.Partitions = append(respTopic.Partitions, respPartition)
		}
		resp.Topics = append(resp.Topics, respTopic)
	}
	sendReply(c, wire.Response{Body: resp}, out)
}
