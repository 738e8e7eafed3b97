package cluster

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestOnlyAFetchOfOneTieredPartitionMayExceedItsMaxWait(t *testing.T) {
	local := []kmsg.FetchRequestTopic{{Topic: "t", Partitions: make([]kmsg.FetchRequestTopicPartition, 1)}}
	for name, c := range map[string]struct {
		req  kmsg.FetchRequest
		want bool
	}{
		"incremental":     {kmsg.FetchRequest{MaxWaitMillis: 1}, true},
		"without a wait":  {kmsg.FetchRequest{}, false},
		"without objects": {kmsg.FetchRequest{MaxWaitMillis: 1, Topics: local}, false},
	} {
		if got := mayAwaitStore(metadata.Image{}, &c.req); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
