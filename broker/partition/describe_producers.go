package partition

// DescribeProducers (key 61), version 0.
//
//   - Any replica lists the producers that it knows (KIP-664), with their epoch, last
//     sequence, open transaction and time of the last write. A write that was
//     replayed from the journal has the time of the recovery.
//   - A repeated partition is INVALID_REQUEST.

import (
	"cmp"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// errDuplicatePartition is for partitions that a request names more than once.
var errDuplicatePartition = fmt.Errorf("%w: the partition occurs more than once in the request", metadata.ErrInvalidRequest)

// DescribeProducers handles a DescribeProducers request.
func (t *Table) DescribeProducers(c wire.Caller, req *wire.Request, at EventTime, out *Output) {
	body := req.Body.(*kmsg.DescribeProducersRequest)
	resp := kmsg.NewPtrDescribeProducersResponse()
	resp.SetVersion(body.Version)
	listing := &producerListing{Catalog: t.catalog, caller: c, resp: resp, askedAt: at}
	seen := map[*local.Partition]bool{}
	for i := range body.Topics {
		requested := &body.Topics[i]
		respTopic := kmsg.NewDescribeProducersResponseTopic()
		respTopic.Topic = requested.Topic
		for _, index := range requested.Partitions {
			respPartition := kmsg.NewDescribeProducersResponseTopicPartition()
			respPartition.Partition = index
			p, err := t.catalog.Find(requested.Topic, index)
			err = cmp.Or(metadata.ValidateTopicName(requested.Topic), err)
			if err == nil && seen[p] {
				err = errDuplicatePartition
			}
			if err == nil {
				seen[p] = true
				listing.pending = append(listing.pending, listedPartition{p.Producers.Clone(), i, len(respTopic.Partitions)})
			}
			respPartition.ErrorCode, respPartition.ErrorMessage = wire.Code(err), wire.Message(err)
			respTopic.Partitions = append(respTopic.Partitions, respPartition)
		}
		resp.Topics = append(resp.Topics, respTopic)
	}
	listing.proceed(at, out)
}

// producerListing fills in a response in slices, from the producer states at the time of its request.
type producerListing struct {
	*local.Catalog
	caller  wire.Caller
	resp    *kmsg.DescribeProducersResponse
	askedAt EventTime
	pending []listedPartition
}

type listedPartition struct {
	producers                  *producer.State
	topicIndex, partitionIndex int // of its entry in the response
}

type activeProducer = kmsg.DescribeProducersResponseTopicPartitionActiveProducer

func (l *producerListing) proceed(at EventTime, out *Output) {
	for ; len(l.pending) > 0; l.pending = l.pending[1:] {
		p := l.pending[0]
		list := &l.resp.Topics[p.topicIndex].Partitions[p.partitionIndex].ActiveProducers
		next := record.ProducerID(math.MinInt64)
		if n := len(*list); n > 0 {
			next = record.ProducerID((*list)[n-1].ProducerID + 1)
		} else {
			*list = make([]activeProducer, 0, p.producers.Len())
		}
		for a := range p.producers.ActiveFrom(next) {
			*list = append(*list, describeProducer(p.producers, a, l.askedAt))
			if !at.Budget.Spend(1) {
				if len(*list) == p.producers.Len() {
					l.pending = l.pending[1:]
				}
				l.Tasks.Continue(at, l.proceed)
				return
			}
		}
	}
	sendReply(l.caller, wire.Response{Body: l.resp}, out)
}

// describeProducer takes the time of the last write from the monotonic clock, or from the snapshot (LastWrite) if the
// producer has not written since the restart.
func describeProducer(producers *producer.State, a producer.Active, at EventTime) activeProducer {
	status := producers.Status(a.ID)
	r := activeProducer{
		ProducerID: int64(a.ID), ProducerEpoch: int32(a.Epoch), LastSequence: int32(a.LastSequence),
		LastTimestamp:    int64(at.Wall) - at.Now.Sub(a.Seen).Milliseconds(),
		CoordinatorEpoch: status.CoordinatorEpoch, CurrentTxnStartOffset: int64(status.First),
	}
	if wall, ok := producers.LastWrite(a.ID); ok {
		r.LastTimestamp = int64(wall)
	}
	return r
}
