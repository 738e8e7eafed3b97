package storage_test

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
)

// cutQuorumJournal returns a cleanly closed store whose quorum journal lacks its last
// group, and the bytes that are left of that file.
func cutQuorumJournal(t *testing.T) (*simdisk.Disk, []byte) {
	const name = "quorum/00000000000000000001.journal"
	disk := simdisk.New()
	st, _, err := storage.Open(disk, storage.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(st.SaveQuorum([][]byte{{1}}, false), st.SaveQuorum([][]byte{{2}}, false), st.Close(nil)); err != nil {
		t.Fatal(err)
	}
	files := disk.Contents()
	files[name] = files[name][:bytes.LastIndex(files[name], []byte("PWLG"))]
	return disk.Restore(files), files[name]
}

func TestCorruptQuorumJournalFailsEveryOpen(t *testing.T) {
	disk, _ := cutQuorumJournal(t)
	for range 2 {
		if _, _, err := storage.Open(disk, storage.DefaultConfig()); !errors.Is(err, storage.ErrCorruptQuorum) || !errors.As(err, new(*storage.CorruptionError)) {
			t.Fatalf("got %v, want corruption of the quorum's journal", err)
		}
	}
}

func TestCorruptQuorumJournalIsSetAsideDespiteCrashes(t *testing.T) {
	cfg := storage.DefaultConfig()
	cfg.ReplaceCorruptQuorum = true
	rng := rand.New(rand.NewPCG(1, 0))
	for fuse, done := int64(0), false; !done; fuse++ {
		disk, corrupt := cutQuorumJournal(t)
		disk.CutPowerAt(fuse, rng.Uint64())
		_, first, err := storage.Open(disk, cfg)
		if done = err == nil; done && (first.QuorumCorruption == nil || first.QuorumBackup != "quorum.corrupt-1") {
			t.Fatalf("the corruption is not reported: %+v", first)
		}
		disk = disk.Crash(rng)
		if _, rec, err := storage.Open(disk, cfg); err != nil || len(rec.Quorum) > 0 {
			t.Fatalf("fuse %d: recovered %v, %v", fuse, rec.Quorum, err)
		}
		kept := false
		for name, data := range disk.Contents() {
			kept = kept || strings.HasPrefix(name, "quorum.corrupt-") && bytes.Equal(data, corrupt)
		}
		if !kept {
			t.Fatalf("fuse %d: the corrupt file is gone", fuse)
		}
	}
}
