package health

import (
	"encoding/json"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file lets a Kafka client ask a node for its Status, which is that node's view of the cluster's health.

// statusTag is the key of a tagged field. In a DescribeLogDirs request the field asks for a Status, and in the
// response it holds the Status as JSON. That API is answered by the node that receives it and requires Describe on
// the cluster. A broker without the feature ignores the field.
const statusTag = 10050

// ClientSoftware is the software name that a client gives in ApiVersions if it connects only to ask for a Status. A
// node that cannot finish starting does not know the cluster's feature level, and makes other clients wait, but it
// answers this one.
const ClientSoftware = "pawl-health"

// NewRequest returns a request for a node's Status.
func NewRequest() kmsg.Request {
	req := &kmsg.DescribeLogDirsRequest{Topics: []kmsg.DescribeLogDirsRequestTopic{}} // nil would list every partition
	req.UnknownTags.Set(statusTag, []byte{0})
	return req
}

// IsRequest reports whether req asks for a Status.
func IsRequest(req kmsg.Request) bool {
	r, ok := req.(*kmsg.DescribeLogDirsRequest)
	return ok && len(statusTagValue(&r.UnknownTags)) > 0
}

// Response returns the response to req that carries s.
func (s *Status) Response(req kmsg.Request) *kmsg.DescribeLogDirsResponse {
	resp := &kmsg.DescribeLogDirsResponse{Version: req.GetVersion()}
	text, _ := json.Marshal(s) // cannot fail for this type
	resp.UnknownTags.Set(statusTag, text)
	return resp
}

// StatusOf returns the Status in a response, or nil if there is none.
func StatusOf(resp *kmsg.DescribeLogDirsResponse) (*Status, error) {
	text := statusTagValue(&resp.UnknownTags)
	if text == nil {
		return nil, nil
	}
	s := &Status{}
	if err := json.Unmarshal(text, s); err != nil {
		return nil, fmt.Errorf("decode the health report: %w", err)
	}
	return s, nil
}

func statusTagValue(tags *kmsg.Tags) (value []byte) {
	tags.Each(func(key uint32, v []byte) {
		if key == statusTag {
			value = v
		}
	})
	return value
}
