package wire

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The flight recorder stores a Produce without its batches.
func TestReadBodyAcceptsProduceWithoutBatches(t *testing.T) {
	req := &kmsg.ProduceRequest{Version: 9, Topics: []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: make([]kmsg.ProduceRequestTopicPartition, 100)}}}
	encoded := req.AppendTo(nil)
	if got, err := ReadBody(req.Key(), req.Version, encoded); err != nil || !bytes.Equal(got.AppendTo(nil), encoded) {
		t.Errorf("got %+v, %v", got, err)
	}
}
