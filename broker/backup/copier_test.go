package backup

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/kclient"
)

// cleanupPolicy is a broker that describes a topic with this policy.
type cleanupPolicy string

func (p cleanupPolicy) Request(int32, kmsg.Request) (kmsg.Response, error) {
	configs := []kmsg.DescribeConfigsResponseResourceConfig{{Name: "cleanup.policy", Value: new(string(p)), Source: kmsg.ConfigSourceDynamicTopicConfig}}
	return &kmsg.DescribeConfigsResponse{Resources: []kmsg.DescribeConfigsResponseResource{{ResourceType: kmsg.ConfigResourceTypeTopic, Configs: configs}}}, nil
}

// The simulator seldom lets compaction pass a cut.
func TestCompactionBeyondTheCutIsRejected(t *testing.T) {
	for _, test := range []struct {
		reach  int64
		policy cleanupPolicy
		want   error
	}{{0, "compact", nil}, {12, "compact", nil}, {13, "compact", errCompactedAfterCut}, {13, "delete", nil}} {
		reach, want := test.reach, test.want
		chunk, data := chunkOf("...")
		env := &Env{Runtime: kclient.Immediate{}, Cluster: test.policy, Progress: func(Progress) {}}
		c := copier{
			creation: newCreation(env, DefaultCreateOptions()),
			target:   copyTarget{end: listedOffset{offset: chunk.Next}, atCut: true, stable: 12},
			copy:     Partition{Start: chunk.Base, End: chunk.Base},
		}
		p := &kmsg.FetchResponseTopicPartition{HighWatermark: 20, RecordBatches: data}
		p.UnknownTags.Set(backupwire.CompactionTag, kbin.AppendInt64(make([]byte, 16), reach))
		if err := c.addFetched(p); !errors.Is(err, want) || (c.copy.End == chunk.Next) != (want == nil) {
			t.Errorf("reach %d: copied up to %d with the error %v, want %v", reach, c.copy.End, err, want)
		}
	}
}

// The leader skips a mirror's gaps, so a response may begin beyond the cut.
func TestGapsBeforeTheCutCompleteTheCopy(t *testing.T) {
	chunk, data := chunkOf("...")
	env := &Env{Runtime: kclient.Immediate{}, Progress: func(Progress) {}}
	c := copier{
		creation: newCreation(env, DefaultCreateOptions()),
		target:   copyTarget{end: listedOffset{offset: chunk.Base - 1}, atCut: true, stable: chunk.Base - 1},
		copy:     Partition{End: chunk.Base - 3},
	}
	if err := c.addFetched(&kmsg.FetchResponseTopicPartition{HighWatermark: 20, RecordBatches: data}); err != nil || c.copy.End != chunk.Base-1 || len(c.buffer) > 0 {
		t.Errorf("copied %d bytes up to %d with the error %v", len(c.buffer), c.copy.End, err)
	}
}
