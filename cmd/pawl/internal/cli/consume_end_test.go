package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestOnlyADeletionAfterTheFirstRecordIsAGap(t *testing.T) {
	for _, c := range []struct {
		begun, want bool
		start       int64
	}{{true, true, 8}, {true, false, 3}, {false, false, 8}} {
		p := &printer{endOffsets: map[int32]int64{0: 10}, nextOffsets: map[int32]int64{0: 3}, begun: map[int32]bool{0: c.begun}}
		p.checkGaps(kgo.Fetches{{Topics: []kgo.FetchTopic{{Partitions: []kgo.FetchPartition{{LogStartOffset: c.start, Records: []*kgo.Record{{Offset: 8}}}}}}}})
		if (p.overtaken != nil) != c.want {
			t.Errorf("%+v: got %v", c, p.overtaken)
		}
	}
}
