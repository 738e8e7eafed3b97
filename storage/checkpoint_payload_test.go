package storage_test

import (
	"bytes"
	"testing"

	"github.com/pawlbroker/pawl/storage"
)

func TestLargeSnapshotIsEncodedOnceAndNotByTheLogWriter(t *testing.T) {
	m := newManyLogs(t, 10)
	want, calls := bytes.Repeat([]byte("producers"), 1<<20), 0
	snapshot := storage.Snapshot{EncodeParts: func() []storage.Part {
		calls++
		return []storage.Part{{Data: want}}
	}}
	if err := m.store.BeginCheckpoint([]storage.Snapshot{snapshot}); err != nil {
		t.Fatal(err)
	}
	m.append(0, 2)
	if calls != 0 {
		t.Error("the log writer has encoded the snapshot")
	}
	begunBytes := m.store.CheckpointBytes()
	if err := m.store.FinishCheckpoint(); err != nil {
		t.Fatal(err)
	}
	if added := m.store.CheckpointBytes() - begunBytes; added != int64(len(want)) {
		t.Errorf("the snapshot adds %d bytes to the checkpoint's size, want %d", added, len(want))
	}
	m.checkpoint() // a new base
	m.checkpoint() // an incremental one, which needs its checksum
	if calls != 1 {
		t.Errorf("the snapshot was encoded %d times, want once", calls)
	}
	_, recovered, err := storage.Open(m.disk.Kill(), storage.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	if got := recovered.Logs[0].Snapshot; !bytes.Equal(got, want) {
		t.Errorf("recovered another snapshot, of %d bytes", len(got))
	}
}
