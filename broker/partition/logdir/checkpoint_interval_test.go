package logdir

import (
	"testing"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestCheckpointInterval(t *testing.T) {
	for _, tc := range []struct {
		name                    string
		batchKiB, logs, sizeMiB int
		pageCache, skipJournal  bool
		wantMiB                 int64
	}{
		{"small batches", 16, 100, 1, false, false, 64},
		{"large synced batches", 1024, 1, 0, false, false, 512},
		{"large unsynced batches", 1024, 1, 0, true, true, 512},
		{"small unsynced batches", 16, 1, 0, true, true, 64},
		{"large unsynced batches in the journal", 1024, 1, 0, true, false, 64},
		{"256 logs", 16, 256, 0, false, false, 256},
		{"1,000 logs", 16, 1000, 0, false, false, 512},
		{"small batches to 10,000 logs", 16, 10_000, 0, false, false, 512},
		{"10,000 logs", 1024, 10_000, 0, false, false, 512},
		{"a large checkpoint", 16, 1, 32, false, false, 256},
		{"a checkpoint larger than any interval", 16, 1, 600, false, false, 600},
	} {
		c := checkpointer{intervalBytes: 64 << 20, lastSize: int64(tc.sizeMiB) << 20}
		w := storage.Write{Batches: []record.Batch{make([]byte, tc.batchKiB<<10)}, PageCache: tc.pageCache, SkipJournal: tc.skipJournal}
		for !c.intervalReached(tc.logs) {
			c.countAppend(&w)
		}
		if got := c.appendedBytes >> 20; got != tc.wantMiB {
			t.Errorf("%s: a checkpoint after %d MiB, want %d", tc.name, got, tc.wantMiB)
		}
	}
}
