package partition

// DescribeProducers (key 61), version 0.
//
//   - The leader lists the producers that it knows (KIP-664), with their epoch, last
//     sequence, open transaction and time of the last write. A write that was
//     replayed from the journal has the time of the recovery.
//   - A repeated partition is INVALID_REQUEST.

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// errDuplicatePartition is for partitions that a request names more than once.
var errDuplicatePartition = fmt.Errorf("%w: the partition occurs more than once in the request", metadata.ErrInvalidRequest)

// DescribeProducers handles a DescribeProducers request.
func (t *Table) DescribeProducers(c wire.Caller, req *wire.Request, at Moment, out *Out) {
	body := req.Body.(*kmsg.DescribeProducersRequest)
	resp := kmsg.NewPtrDescribeProducersResponse()
	resp.SetVersion(body.Version)
	seen := map[*local.Partition]bool{}
	for i := range body.Topics {
		requested := &body.Topics[i]
		respTopic := kmsg.NewDescribeProducersResponseTopic()
		respTopic.Topic = requested.Topic
		for _, index := range requested.Partitions {
			respPartition := kmsg.NewDescribeProducersResponseTopicPartition()
			respPartition.Partition = index
			p, err := t.catalog.FindActiveLeader(requested.Topic, index, record.NoEpoch)
			err = cmp.Or(metadata.ValidateTopicName(requested.Topic), err)
			if err == nil && seen[p] {
				err = errDuplicatePartition
			}
			if err == nil {
				seen[p] = true
				respPartition.ActiveProducers = activeProducers(p, at)
			}
			respPartition.ErrorCode, respPartition.ErrorMessage = wire.Code(err), wire.Message(err)
			respTopic.Partitions = append(respTopic.Partitions, respPartition)
		}
		resp.Topics = append(resp.Topics, respTopic)
	}
	sendReply(c, wire.Response{Body: resp}, out)
}

// activeProducers lists the partition's producers. The time of a producer's last write comes from the monotonic clock,
// or from the snapshot (LastWrite) if it has not written since the restart.
func activeProducers(p *local.Partition, at Moment) []kmsg.DescribeProducersResponseTopicPartitionActiveProducer {
	list := []kmsg.DescribeProducersResponseTopicPartitionActiveProducer{}
	for _, a := range p.Producers.Active() {
		r := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
		r.ProducerID = int64(a.ID)
		r.ProducerEpoch = int32(a.Epoch)
		r.LastSequence = int32(a.LastSequence)
		r.LastTimestamp = int64(at.Wall) - at.Now.Sub(a.Seen).Milliseconds()
		if wall, ok := p.Producers.LastWrite(a.ID); ok {
			r.LastTimestamp = int64(wall)
		}
		status := p.Producers.Status(a.ID)
		r.CoordinatorEpoch, r.CurrentTxnStartOffset = status.CoordinatorEpoch, int64(status.First)
		list = append(list, r)
	}
	return list
}
