package storage_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

func unsyncedWrite(base record.Offset, valueBytes int) storage.Write {
	b := record.NewBuilder().Append(7, nil, make([]byte, valueBytes)).Build(record.Options{})
	b.Assign(base, 0)
	return storage.Write{Log: ids()[0], Batches: []record.Batch{b}, SegmentBytes: 1 << 30, AppendTime: record.NoTimestamp, PageCache: true, SkipJournal: true}
}

func firstSegment(t *testing.T, disk *simdisk.Disk) string {
	t.Helper()
	names, err := disk.List("logs")
	must(t, err)
	for _, name := range names {
		if strings.HasSuffix(name, ".log") {
			return "logs/" + name
		}
	}
	t.Fatal("no segment")
	return ""
}

func TestSkipJournalWritesOnce(t *testing.T) {
	disk, cfg := simdisk.New(), storage.DefaultConfig()
	store, _, err := storage.Open(disk, cfg)
	must(t, err)
	const valueBytes = 4 << 20
	before := disk.Used()
	must(t, store.Commit([]storage.Write{unsyncedWrite(0, valueBytes)})[0].Err)
	if grown := disk.Used() - before; grown > valueBytes+2*cfg.JournalGrowBytes {
		t.Errorf("a value of %d bytes took %d", valueBytes, grown)
	}
}

// An invalid unsynced extent ends its log, unless it is known to have been synced.
func TestInvalidUnsyncedExtent(t *testing.T) {
	for _, tc := range []struct {
		name    string
		then    func(*storage.Store, *simdisk.Disk) error
		corrupt bool
	}{
		{"nothing", func(*storage.Store, *simdisk.Disk) error { return nil }, false},
		{"sync of another log", func(s *storage.Store, _ *simdisk.Disk) error {
			w := unsyncedWrite(0, 10)
			w.Log, w.PageCache = ids()[1], false
			return s.Commit([]storage.Write{w})[0].Err
		}, false},
		{"flush", func(s *storage.Store, _ *simdisk.Disk) error { return s.Flush() }, true},
		{"synced append", func(s *storage.Store, _ *simdisk.Disk) error {
			w := unsyncedWrite(3, 10)
			w.PageCache = false
			return s.Commit([]storage.Write{w})[0].Err
		}, true},
		{"higher log start", func(s *storage.Store, _ *simdisk.Disk) error {
			_, err := s.RaiseStart(ids()[0], 2, nil)
			return err
		}, true},
		{"log start below the extent", func(s *storage.Store, _ *simdisk.Disk) error {
			_, err := s.RaiseStart(ids()[0], 1, nil)
			return err
		}, true},
		{"flush after a synced append found no space", func(s *storage.Store, disk *simdisk.Disk) error {
			w := unsyncedWrite(3, 100_000)
			w.PageCache = false
			disk.SetCapacity(disk.Used() + 150_000) // enough for the segment, but not for the journal too
			if err := s.Commit([]storage.Write{w})[0].Err; !errors.Is(err, storage.ErrNoSpace) {
				return fmt.Errorf("got %v, want ErrNoSpace", err)
			}
			disk.SetCapacity(-1)
			return s.Flush()
		}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			disk, cfg := simdisk.New(), storage.DefaultConfig()
			cfg.JournalGrowBytes = 0
			store, _, err := storage.Open(disk, cfg)
			must(t, err)
			for base := range record.Offset(3) {
				must(t, store.Commit([]storage.Write{unsyncedWrite(base, 1000)})[0].Err)
			}
			must(t, tc.then(store, disk))
			disk = disk.Kill()
			f, err := disk.Open(firstSegment(t, disk))
			must(t, err)
			_, err = f.WriteAt([]byte{1}, 1500) // in the second batch
			must(t, err)

			findings, err := storage.Check(disk)
			must(t, err)
			for start := range 2 { // the second start replays the truncation
				_, recovered, err := storage.Open(disk, cfg)
				must(t, err)
				log := recovered.Logs[0]
				if (log.Corruption != nil) != tc.corrupt || (len(findings) > 0) != tc.corrupt {
					t.Fatalf("corruption %v, findings %v; want corrupt=%v", log.Corruption, findings, tc.corrupt)
				}
				if !tc.corrupt && log.View.End() != 1 {
					t.Fatalf("the log ends at %d, want 1", log.View.End())
				}
				if want := !tc.corrupt && start == 0; log.TailLost != want {
					t.Fatalf("start %d: TailLost=%v, want %v", start, log.TailLost, want)
				}
				disk = disk.Kill()
			}
		})
	}
}
