package consumer

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
)

// lastRead identifies the last batch read from a partition.
type lastRead struct {
	epoch record.LeaderEpoch
	next  record.Offset
}

// validate checks the position with OffsetForLeaderEpoch, as consumers do after a leader
// change (KIP-320).
func (t *Tail) validate(i int) {
	last := t.last[i]
	if last.next == 0 {
		return
	}
	part := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
	part.Partition, part.CurrentLeaderEpoch, part.LeaderEpoch = int32(i), t.cluster.Epoch(t.part(i)), int32(last.epoch)
	topic := kmsg.NewOffsetForLeaderEpochRequestTopic()
	topic.Topic, topic.Partitions = t.topic, append(topic.Partitions, part)
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID, req.Topics = -1, append(req.Topics, topic)
	t.cluster.AskLeader(t.part(i), nil, req, func(resp kmsg.Response, err error) {
		r, ok := resp.(*kmsg.OffsetForLeaderEpochResponse)
		if !ok || err != nil || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			return
		}
		got := &r.Topics[0].Partitions[0]
		if _, moved := kafka.Classify(got.ErrorCode); moved {
			t.cluster.Moved(t.part(i))
		}
		if got.ErrorCode == 0 && record.Offset(got.EndOffset) < last.next {
			t.watch.Severed(t.part(i), last.next) // the log was truncated below a consumed offset
		}
	})
}
