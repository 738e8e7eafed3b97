package storage_test

import (
	"testing"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestCheckpointKeepsSpareJournals(t *testing.T) {
	for _, extra := range []int64{0, 4} {
		disk, cfg := simdisk.New(), storage.DefaultConfig()
		cfg.JournalFileBytes, cfg.ExtraJournals = 4096, extra
		store, _, err := storage.Open(disk, cfg)
		must(t, err)
		for base := range record.Offset(12) { // each fills a journal file
			w := unsyncedWrite(base, 3000)
			w.PageCache, w.SkipJournal = false, false
			must(t, store.Commit([]storage.Write{w})[0].Err)
		}
		must(t, store.BeginCheckpoint(nil))
		must(t, store.FinishCheckpoint())
		names, err := disk.List("journal")
		must(t, err)
		if want := 3 + int(extra); len(names) != want {
			t.Errorf("ExtraJournals=%d leaves %d journal files, want %d", extra, len(names), want)
		}
	}
}
