package relay

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Rejection is the error of a rejected Produce. Clients neither retry it nor split the batch, and stay usable.
var Rejection = kerr.InvalidRecord

// reject returns a request without records, to forward in place of body. The response to that has the right place
// among the connection's responses.
func (r *Request) reject(body *kmsg.ProduceRequest) *kmsg.ProduceRequest {
	for _, t := range body.Topics {
		for i := range t.Partitions {
			t.Partitions[i].Records = nil
		}
	}
	r.rejected, r.ErrorCode = body, Rejection.Code
	return &kmsg.ProduceRequest{Version: body.Version, Acks: body.Acks, TimeoutMillis: body.TimeoutMillis}
}

// addRejections completes the response to a rejected request, and reports whether r is one.
func (r *Request) addRejections(body kmsg.Response) bool {
	if r.rejected == nil {
		return false
	}
	resp := body.(*kmsg.ProduceResponse)
	for _, t := range r.rejected.Topics {
		topic := kmsg.ProduceResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
		for _, p := range t.Partitions {
			partition := kmsg.NewProduceResponseTopicPartition()
			partition.Partition, partition.ErrorCode, partition.BaseOffset = p.Partition, Rejection.Code, -1
			topic.Partitions = append(topic.Partitions, partition)
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return true
}
