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
	partial  bool // the broker responds for the other topics
}

// reject prepares the response to a rejected request. If the rejection is partial, it leaves only the other topics in
// body. The caller holds mu.
func (r *Relay) reject(req *Request, body kmsg.Request) {
	req.ErrorCode = cmp.Or(req.RejectWith, Rejection).Code
	req.rejection = &rejection{}
	perTopic := failsPerTopic(req.Key)
	if perTopic {
		topics := field(body, "Topics")
		rejected, others := reflect.Zero(topics.Type()), reflect.MakeSlice(topics.Type(), 0, 0)
		for _, topic := range topics.Seq2() {
			if req.RejectTopic == "" || r.topicName(topic) == req.RejectTopic {
				rejected = reflect.Append(rejected, topic)
			} else {
				others = reflect.Append(others, topic)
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
	topics := field(body, "Topics")
	topics.Set(reflect.AppendSlice(topics, field(r.response, "Topics")))
}

// replace returns the frame that replaces the response to a placeholder.
func (r *rejection) replace(frame []byte) []byte {
	header := frame[:responseHeaderBytes]
	if r.response.IsFlexible() {
		header = append(header, 0) // no tagged fields
	}
	return replaceBody(header, 0, r.response)
}
