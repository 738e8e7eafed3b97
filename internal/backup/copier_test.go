package backup

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/internal/backup/backupwire"
	"github.com/pawlbroker/pawl/internal/kclient"
)

// The simulator seldom lets compaction pass a cut.
func TestCompactionBeyondTheCutIsRejected(t *testing.T) {
	for reach, want := range map[int64]error{0: nil, 12: nil, 13: errCompactedAfterCut} {
		chunk, data := chunkOf("...")
		env := &Env{Runtime: kclient.Immediate{}, Progress: func(Progress) {}}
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
