package storage_test

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestMemoryViewReadsLikeALog(t *testing.T) {
	id := storage.LogID{Partition: 1}
	var batches []record.Batch
	var data []byte
	for i := range 200 {
		b := record.NewBuilder().Append(record.Timestamp(i*37%101), nil, make([]byte, i*7)).Append(5, nil, nil).Build(record.Options{})
		b.Assign(record.Offset(2*i), record.LeaderEpoch(i/50))
		batches, data = append(batches, b), append(data, b...)
	}
	store, _, err := storage.Open(simdisk.New(), storage.DefaultConfig())
	must(t, err)
	written := store.Commit([]storage.Write{{Log: id, Batches: batches, SegmentBytes: 1 << 30, AppendTime: record.NoTimestamp}})[0]
	must(t, written.Err)
	description, err := storage.DescribeBatches(batches)
	must(t, err)
	inMemory, err := storage.MemoryView(id, "chunk", description, data)
	must(t, err)

	for from := record.Offset(0); from < 400; from += 7 {
		limit, maxBytes := from+from%90, int64(from%13)*5000
		want, err := written.View.Read(from, limit, maxBytes)
		must(t, err)
		read, err := inMemory.Read(from, limit, maxBytes)
		must(t, err)
		found, ok := inMemory.Find(from, limit, maxBytes)
		if !ok || found != read || read.Pos != want.Pos || read.Len != want.Len {
			t.Fatalf("offsets [%d, %d): found %+v, read %+v, want %+v", from, limit, found, read, want)
		}
		copies, err := inMemory.ReadBatches(from, 0)
		if err != nil || !bytes.Equal(copies[0], batches[from/2]) {
			t.Fatalf("offset %d: %v", from, err)
		}
		wantMax, _ := written.View.From(from).MaxTimestamp(limit)
		if got, err := inMemory.From(from).MaxTimestamp(limit); err != nil || !reflect.DeepEqual(got, wantMax) {
			t.Fatalf("offsets [%d, %d): greatest timestamp %+v, %v, want %+v", from, limit, got, err, wantMax)
		}
	}
	if _, err := storage.MemoryView(id, "chunk", description, data[1:]); err == nil {
		t.Error("short data is accepted")
	}
}

func TestResetKeepsItsSnapshot(t *testing.T) {
	for _, checkpoint := range []bool{false, true} {
		disk, id := simdisk.New(), storage.LogID{Partition: 1}
		store, _, err := storage.Open(disk, storage.DefaultConfig())
		must(t, err)
		_, err = store.ResetWithSnapshot(id, 1000, []byte("state"))
		must(t, err)
		if checkpoint {
			must(t, store.BeginCheckpoint(nil))
			must(t, store.FinishCheckpoint())
		}
		_, recovered, err := storage.Open(disk, storage.DefaultConfig())
		must(t, err)
		if l := recovered.Logs[0]; string(l.Snapshot) != "state" || l.View.Start() != 1000 {
			t.Errorf("checkpoint=%t: recovered %+v", checkpoint, l)
		}
	}
}
