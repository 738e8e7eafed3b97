package consumer

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/record"
)

// lastBatch identifies the last batch read from a partition.
type lastBatch struct {
	epoch      record.LeaderEpoch
	nextOffset record.Offset
}

// validatePosition checks the position with OffsetForLeaderEpoch, as consumers do after a leader
// change (KIP-320). Before the first batch, the position is offset 0 of epoch 0, which even an empty replica must accept.
func (t *Tail) validatePosition(i int) {
	last := t.lastBatches[i]
	part := kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
	part.Partition = int32(i)
	part.CurrentLeaderEpoch = t.cluster.LeaderEpoch(t.partition(i))
	part.LeaderEpoch = int32(last.epoch)
	topic := kmsg.NewOffsetForLeaderEpochRequestTopic()
	topic.Topic, topic.Partitions = t.topic, append(topic.Partitions, part)
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID, req.Topics = -1, append(req.Topics, topic)
	t.cluster.SendToLeader(t.partition(i), nil, req, func(resp kmsg.Response, err error) {
		r, ok := resp.(*kmsg.OffsetForLeaderEpochResponse)
		if !ok || err != nil || len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
			return
		}
		got := &r.Topics[0].Partitions[0]
		t.cluster.InvalidateLeaderOn(t.partition(i), got.ErrorCode)
		if got.ErrorCode == 0 && record.Offset(got.EndOffset) < last.nextOffset {
			t.watcher.Severed(t.partition(i), last.nextOffset) // the log was truncated below a consumed offset
		}
	})
}
