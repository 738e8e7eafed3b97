package job

import (
	"testing"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// retentionSyncs returns the syncs that it takes to expire a segment in each of so many logs.
func retentionSyncs(t testing.TB, logs int32) int64 {
	disk := simdisk.New()
	h := NewHolder(disk, storage.DefaultConfig())
	run := func(jobs []Job) {
		for _, res := range Run(h, append(jobs, BeginCheckpoint{}, FinishCheckpoint{})) {
			if res.Err != nil {
				t.Fatal(res.Err)
			}
		}
	}
	setUp, expire := []Job{Recover{}}, []Job(nil)
	for partition := range logs {
		id, b := storage.LogID{Partition: partition}, record.NewBuilder().Append(1, nil, nil).Build(record.Options{})
		setUp = append(setUp, Append{Write: storage.Write{Log: id, Batches: []record.Batch{b}, SegmentBytes: 1, AppendTime: record.NoTimestamp}})
		expire = append(expire, RaiseStart{Log: id, Start: 1})
	}
	run(setUp)
	before := disk.Stats().Syncs
	run(expire)
	if names, err := disk.List("logs"); err != nil || len(names) > 0 {
		t.Fatalf("%d files remain: %v", len(names), err)
	}
	return disk.Stats().Syncs - before
}

func TestRetentionSyncsDoNotDependOnPartitionCount(t *testing.T) {
	if one, many := retentionSyncs(t, 1), retentionSyncs(t, 500); many != one {
		t.Errorf("%d syncs for 500 logs, %d for one", many, one)
	}
}

func BenchmarkRetentionPass(b *testing.B) {
	for b.Loop() {
		b.ReportMetric(float64(retentionSyncs(b, 10_000)), "syncs/10000-logs")
	}
}
