package relay

import (
	"cmp"
	"reflect"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

// Rejection is the default error of a rejected request. Producers neither retry it nor split the batch, and stay usable.
var Rejection = kerr.InvalidRecord

// rejection is the part of a response that the relay supplies.
type rejection struct {
	response kmsg.Response
	partial  bool // the broker responds for the other topics or partitions
	split    bool // it also responds for some partitions of the rejected topic
}

// reject prepares the response to a rejected request. If the rejection is partial, it leaves only the other topics and
// partitions in body. The caller holds mu.
func (r *Relay) reject(req *Request, body kmsg.Request) {
	req.ErrorCode = cmp.Or(req.RejectWith, Rejection).Code
	req.rejection = &rejection{}
	perTopic := failsPerTopic(req.Key)
	if perTopic {
		topics := field(body, "Topics")
		rejected, others := reflect.Zero(topics.Type()), reflect.MakeSlice(topics.Type(), 0, 0)
		for _, topic := range topics.Seq2() {
			switch {
			case req.RejectTopic != "" && r.topicName(topic) != req.RejectTopic:
				others = reflect.Append(others, topic)
			case req.RejectPartition == nil:
				rejected = reflect.Append(rejected, topic)
			default:
				rejected = reflect.Append(rejected, withPartitions(topic, func(i int32) bool { return i == *req.RejectPartition }))
				rest := withPartitions(topic, func(i int32) bool { return i != *req.RejectPartition })
				if rest.FieldByName("Partitions").Len() > 0 {
					others, req.rejection.split = reflect.Append(others, rest), true
				}
			}
		}
		req.rejection.partial = others.Len() > 0 || req.Key == kmsg.Metadata // which also lists the brokers
		topics.Set(rejected)
		defer topics.Set(others)
	}
	req.rejection.response = wire.ErrorResponse(body, wire.ErrorOf(req.ErrorCode))
	if code := field(req.rejection.response, "ErrorCode"); perTopic && code.IsValid() {
		code.SetInt(0) // clients would not read the topics' errors
	}
}

// withPartitions returns a copy of an entry of a list Topics, with only the partitions to keep.
func withPartitions(topic reflect.Value, keep func(index int32) bool) reflect.Value {
	entry := reflect.New(topic.Type()).Elem()
	entry.Set(topic)
	kept := entry.FieldByName("Partitions")
	kept.SetZero()
	for _, partition := range topic.FieldByName("Partitions").Seq2() {
		if keep(partitionIndex(partition)) {
			kept.Set(reflect.Append(kept, partition))
		}
	}
	return entry
}

// failsPerTopic reports whether the requests and responses of an API have a list Topics, whose entries fail separately.
func failsPerTopic(key kmsg.Key) bool {
	switch key {
	case kmsg.Produce, kmsg.Fetch, kmsg.ListOffsets, kmsg.Metadata, kmsg.OffsetCommit, kmsg.TxnOffsetCommit, kmsg.CreateTopics:
		return true
	}
	return false
}

// placeholder returns a request without an effect, to forward in place of a rejected one. Its response has the right
// place among the connection's responses.
func placeholder(correlationID int32) []byte {
	return kmsg.NewRequestFormatter().AppendRequest(nil, &kmsg.ApiVersionsRequest{}, correlationID)
}

// addTo completes the broker's response to a partly rejected request.
func (r *rejection) addTo(body kmsg.Response) {
	topics, rejected := field(body, "Topics"), field(r.response, "Topics")
	for _, topic := range topics.Seq2() {
		if r.split && isSameTopic(topic, rejected.Index(0)) { // clients expect one entry for each topic
			partitions := topic.FieldByName("Partitions")
			partitions.Set(reflect.AppendSlice(partitions, rejected.Index(0).FieldByName("Partitions")))
			return
		}
	}
	topics.Set(reflect.AppendSlice(topics, rejected))
}

// isSameTopic compares two entries of one response, whose version determines whether they have a name or an id.
func isSameTopic(a, b reflect.Value) bool {
	id := a.FieldByName("TopicID")
	return a.FieldByName("Topic").Equal(b.FieldByName("Topic")) && (!id.IsValid() || id.Equal(b.FieldByName("TopicID")))
}

// replace returns the frame that replaces the response to a placeholder.
func (r *rejection) replace(frame []byte) []byte {
	header := frame[:responseHeaderBytes]
	if r.response.IsFlexible() {
		header = append(header, 0) // no tagged fields
	}
	return replaceBody(header, 0, r.response)
}
