package storage_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Recovery works in parallel only on real files, which the simulated tests do not use. Half of the logs are idle. The
// others have more unsynced extents than replay defers at once. One log of each kind loses its end.
func TestParallelRecovery(t *testing.T) {
	const idleLogs, logs, appends = 130, 260, 140
	const shortIdle, shortUnsynced, keptBatches = 77, 200, 100
	dir, cfg := t.TempDir(), storage.DefaultConfig()
	files := vfs.NewCache(vfs.OS(dir), 2*logs+8)
	store, _, err := storage.Open(files, cfg)
	must(t, err)
	var batchBytes int64
	commit := func(from, to int32, offset record.Offset) {
		var writes []storage.Write
		for i := from; i < to; i++ {
			w := unsyncedWrite(offset, 50)
			w.Log.Partition = i
			batchBytes = int64(len(w.Batches[0]))
			writes = append(writes, w)
		}
		for _, c := range store.Commit(writes) {
			must(t, c.Err)
		}
	}
	commit(0, idleLogs, 0)
	must(t, store.BeginCheckpoint(nil))
	must(t, store.FinishCheckpoint())
	for offset := range record.Offset(appends) {
		commit(idleLogs, logs, offset)
	}
	must(t, files.Close())
	for partition, size := range map[int]int64{shortIdle: batchBytes - 1, shortUnsynced: keptBatches*batchBytes + 70} {
		segments, err := filepath.Glob(filepath.Join(dir, "logs", fmt.Sprintf("*-%d.*.log", partition)))
		must(t, err)
		must(t, os.Truncate(segments[0], size))
	}

	files = vfs.NewCache(vfs.OS(dir), 2*logs+8)
	defer files.Close()
	_, recovered, err := storage.Open(files, cfg)
	must(t, err)
	if len(recovered.Logs) != logs {
		t.Fatalf("%d logs, want %d", len(recovered.Logs), logs)
	}
	for i, l := range recovered.Logs {
		wantEnd := record.Offset(appends)
		if i < idleLogs {
			wantEnd = 1
		} else if i == shortUnsynced {
			wantEnd = keptBatches
		}
		if l.View.End() != wantEnd || (l.Corruption != nil) != (i == shortIdle) || l.TailLost != (i == shortUnsynced) {
			t.Errorf("log %d ends at %d, want %d; damage %v, tail lost %t", i, l.View.End(), wantEnd, l.Corruption, l.TailLost)
		}
	}
}

// The journal's files are large enough to be verified in parallel, and are mapped where the system allows it.
func TestParallelRecoveryRestoresSegmentsFromTheJournal(t *testing.T) {
	const logs, appends = 16, 24
	dir, cfg := t.TempDir(), storage.DefaultConfig()
	cfg.JournalFileBytes = 2 << 20
	files := vfs.NewCache(vfs.OS(dir), logs)
	store, _, err := storage.Open(files, cfg)
	must(t, err)
	want := make([][]byte, logs)
	for offset := range record.Offset(appends) {
		var writes []storage.Write
		for i := range int32(logs) {
			b := batchAt(offset, bytes.Repeat([]byte{byte(i)}, 16<<10), record.Options{})
			want[i] = append(want[i], b...)
			writes = append(writes, storage.Write{Log: storage.LogID{Partition: i}, SegmentBytes: 1 << 30, AppendTime: record.NoTimestamp, Batches: []record.Batch{b}})
		}
		for _, c := range store.Commit(writes) {
			must(t, c.Err)
		}
	}
	must(t, errors.Join(files.Close(), os.RemoveAll(filepath.Join(dir, "logs"))))

	files = vfs.NewCache(vfs.OS(dir), logs)
	defer files.Close()
	_, recovered, err := storage.Open(files, cfg)
	must(t, err)
	for i := range want {
		got, err := os.ReadFile(filepath.Join(dir, recovered.Logs[i].View.Files()[0]))
		if err != nil || !bytes.Equal(got, want[i]) {
			t.Errorf("log %d: %d bytes differ from the %d appended; error %v", i, len(got), len(want[i]), err)
		}
	}
	if mappings, _ := os.ReadFile("/proc/self/maps"); bytes.Contains(mappings, []byte(dir)) {
		t.Error("a journal file is still mapped")
	}
}

// onCreateFS calls a function before it creates a file.
type onCreateFS struct {
	vfs.FS
	call func(name string)
}

func (f onCreateFS) Create(name string) (vfs.File, error) {
	f.call(name)
	return f.FS.Create(name)
}

// The batch is corrupted in memory after the store has accepted it and before it is journaled, so the group's own
// checksum is valid.
func TestReplayRejectsACorruptBatch(t *testing.T) {
	disk, cfg := simdisk.New(), storage.DefaultConfig()
	b := batchAt(0, []byte("value"), record.Options{})
	store, _, err := storage.Open(onCreateFS{disk, func(name string) {
		if strings.HasSuffix(name, ".log") {
			b[len(b)-2] ^= 1
		}
	}}, cfg)
	must(t, err)
	must(t, store.Commit([]storage.Write{{SegmentBytes: 1 << 30, AppendTime: record.NoTimestamp, Batches: []record.Batch{b}}})[0].Err)
	_, _, err = storage.Open(disk.Kill(), cfg)
	if _, ok := errors.AsType[*storage.CorruptionError](err); !ok {
		t.Errorf("got %v, want corruption", err)
	}
}

// Recovery must not trust the entries since the checkpoint, but freeing their blocks in every log would take long.
func TestRecoveryOverwritesTheIndexInPlace(t *testing.T) {
	l := newEmptyLog(t)
	for offset := range record.Offset(40) {
		l.appendBatches(batchAt(offset, make([]byte, l.cfg.IndexIntervalBytes), record.Options{}))
	}
	name := strings.Replace(l.view().Files()[0], ".log", ".index", 1)
	files := l.disk.Contents()
	want := bytes.Clone(files[name])
	clear(files[name])
	disk := l.disk.Restore(files)
	_, _, err := storage.Open(disk, l.cfg)
	must(t, err)
	if got := disk.Contents()[name]; len(got) == 0 || !bytes.Equal(got, want) {
		t.Errorf("the index has %d bytes that differ from the %d written", len(got), len(want))
	}
}
