package kafka

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// An ExtraBatch is a batch for another topic that travels in a producer's request.
type ExtraBatch struct {
	Topic kmsg.ProduceRequestTopic // with one partition
	First bool                     // it precedes the producer's own batch
	// Done receives its result, if the request gets a response.
	Done func(*kmsg.ProduceResponseTopicPartition)
}

// MixBatches makes SendToNode add the batch that draw returns, unless that is nil, to each Produce request. draw gets
// the request's only topic. The caller of SendToNode sees only its own part of the response.
func (c *Cluster) MixBatches(draw func(topic string) *ExtraBatch) { c.drawExtraBatch = draw }

// withExtraBatch returns the request and the callback that take the place of the given ones.
func (c *Cluster) withExtraBatch(req kmsg.Request, callback Callback) (kmsg.Request, Callback) {
	own, isProduce := req.(*kmsg.ProduceRequest)
	if !isProduce || c.drawExtraBatch == nil {
		return req, callback
	}
	extra := c.drawExtraBatch(own.Topics[0].Topic)
	if extra == nil {
		return req, callback
	}
	position := 1
	if extra.First {
		position = 0
	}
	mixed := *own // the caller may send its request again
	mixed.Topics = slices.Insert(slices.Clone(own.Topics), position, extra.Topic)
	return &mixed, func(resp kmsg.Response, err error) {
		if r, ok := resp.(*kmsg.ProduceResponse); ok {
			extra.Done(&r.Topics[position].Partitions[0])
			r.Topics = slices.Delete(r.Topics, position, position+1)
		}
		callback(resp, err)
	}
}
