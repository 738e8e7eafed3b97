package share

import (
	"encoding/hex"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/assignor"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
)

const exampleTopicHex = "01000000000000000000000000000000"

// exampleShareRecords maps the key and value of each record, in the order of Kafka's schemas, to the record.
func exampleShareRecords() map[string]shard.Record {
	topic := metadata.TopicID{1}
	partitions := assignor.Assignment{{Topic: topic, Partitions: []int32{2}}}
	member := &member{clientID: "c", clientHost: "h", topicNames: []string{"t"}}
	topics := topicStates{topic: {name: "t", initialized: []int32{2}}}
	return map[string]shard.Record{
		"000a 000167 00016d | 0000 00 0263 0268 02 0274 00":                                       shard.NewRecord(format.ShareMember, "g", "m", member.encode()),
		"000b 000167 | 0000 00000003 0000000000000004 00":                                         shard.NewRecord(format.ShareEpoch, "g", "", (&epochValue{number: 3, inputHash: 4}).encode()),
		"000d 000167 00016d | 0000 02" + exampleTopicHex + "02 00000002 00 00":                    shard.NewRecord(format.ShareTarget, "g", "m", partset.EncodeTarget(partitions)),
		"000e 000167 00016d | 0000 00000003 00000001 00 02" + exampleTopicHex + "0200000002 0000": shard.NewRecord(format.ShareAssignment, "g", "m", assignment{3, 1, partitions}.encode()),
		"000f 000167 | 0000 01 02" + exampleTopicHex + "0274 0200000002 00 01 00":                 shard.NewRecord(format.ShareTopics, "g", "", topics.encode()),
	}
}

func TestShareRecordFormats(t *testing.T) {
	for want, r := range exampleShareRecords() {
		if got := hex.EncodeToString(r.Key) + "|" + hex.EncodeToString(r.Value); got != strings.ReplaceAll(want, " ", "") {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func FuzzShareRecord(f *testing.F) {
	for _, r := range exampleShareRecords() {
		f.Add(r.Key, r.Value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		first, second := newShard(shard.DefaultConfig(), nil, metadata.Image{}), newShard(shard.DefaultConfig(), nil, metadata.Image{})
		if err := first.Replay(shard.Record{Key: key, Value: value}); err != nil && len(groupsOf(first).ByID) > 0 {
			t.Fatalf("created a group after the error %v", err)
		}
		for _, g := range groupsOf(first).ByID {
			for _, r := range g.records() {
				if err := second.Replay(r); err != nil {
					t.Fatal(err)
				}
			}
			if first.Sum() != second.Sum() {
				t.Fatal("the group's records do not reproduce it")
			}
		}
	})
}
