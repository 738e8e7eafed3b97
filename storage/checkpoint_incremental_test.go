package storage_test

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/record"
)

// manyLogs is a store with incremental checkpoints, in which only the first logs change.
type manyLogs struct {
	t     *testing.T
	disk  *simdisk.Disk
	store *storage.Store
}

func newManyLogs(t *testing.T, n int32) *manyLogs {
	m := &manyLogs{t: t, disk: simdisk.New()}
	var err error
	if m.store, _, err = storage.Open(m.disk, storage.DefaultConfig()); err != nil {
		t.Fatal(err)
	}
	m.store.SetCheckpointOptions(storage.CheckpointOptions{MinBaseBytes: 1})
	for p := range n {
		m.append(p, 0)
	}
	m.checkpoint()
	m.append(0, 1)
	if err := m.store.Delete(storage.LogID{Partition: 1}); err != nil {
		t.Fatal(err)
	}
	m.checkpoint()
	return m
}

func (m *manyLogs) append(partition int32, offset record.Offset) {
	w := storage.Write{Log: storage.LogID{Partition: partition}, SegmentBytes: 1 << 20, AppendTime: record.NoTimestamp, Batches: []record.Batch{batchAt(offset, nil, record.Options{})}}
	if err := m.store.Commit([]storage.Write{w})[0].Err; err != nil {
		m.t.Fatal(err)
	}
}

func (m *manyLogs) checkpoint() {
	if err := errors.Join(m.store.BeginCheckpoint(nil), m.store.FinishCheckpoint()); err != nil {
		m.t.Fatal(err)
	}
}

func TestCheckpointDoesNotGrowWithIdleLogs(t *testing.T) {
	few, many := newManyLogs(t, 10), newManyLogs(t, 1000)
	if a, b := few.store.CheckpointBytes(), many.store.CheckpointBytes(); a != b {
		t.Errorf("%d bytes with 10 logs, and %d with 1,000", a, b)
	}
	_, recovered, err := storage.Open(many.disk.Kill(), storage.DefaultConfig())
	if err != nil {
		t.Fatal(err)
	}
	logs := recovered.Logs
	if len(logs) != 999 || logs[0].View.End() != 2 || logs[1].ID.Partition != 2 || logs[1].View.End() != 1 || recovered.Groups != 0 {
		t.Errorf("recovered %d logs after %d groups, beginning with %+v", len(logs), recovered.Groups, logs[:2])
	}
}

func TestClosedStoreHasNoBase(t *testing.T) {
	m := newManyLogs(t, 10)
	if _, ok := m.disk.Contents()["checkpoint.base"]; !ok {
		t.Fatal("there is no base")
	}
	if err := m.store.Close(nil); err != nil {
		t.Fatal(err)
	}
	if _, ok := m.disk.Contents()["checkpoint.base"]; ok {
		t.Error("the base remains")
	}
}

func TestDamagedBaseIsSalvaged(t *testing.T) {
	const base = "checkpoint.base"
	for name, damage := range map[string]func(simdisk.Contents){
		"missing": func(files simdisk.Contents) { delete(files, base) },
		"corrupt": func(files simdisk.Contents) { files[base][30]++ },
		"another": func(files simdisk.Contents) { files[base] = newManyLogs(t, 11).disk.Contents()[base] },
	} {
		t.Run(name, func(t *testing.T) {
			files := newManyLogs(t, 10).disk.Contents()
			damage(files)
			disk := simdisk.New().Restore(files)
			var d *storage.CorruptionError
			if _, _, err := storage.Open(disk, storage.DefaultConfig()); !errors.As(err, &d) || d.File != base {
				t.Fatalf("open: %v", err)
			}
			plan, err := storage.PlanSalvage(disk, storage.DefaultConfig(), nil)
			if err != nil || len(plan.Logs) != 9 || plan.Logs[0].End != 2 {
				t.Fatalf("salvage: %+v, %v", plan, err)
			}
			if _, _, err := storage.OpenOrSalvage(disk, storage.DefaultConfig()); err != nil {
				t.Error(err)
			}
		})
	}
}

// A later release may write a layout that this one could misread, or take for a store without logs.
func TestCheckpointOfAnUnknownVersionIsRejected(t *testing.T) {
	const baseCRCAt, nestedVersionAt = 4, 12 // in an incremental checkpoint that lists no log
	for _, version := range []uint32{0, 5, 7, 8} {
		for _, name := range []string{"checkpoint", "checkpoint.base"} {
			disk := simdisk.New()
			store, _, err := storage.Open(disk, storage.DefaultConfig())
			must(t, err)
			store.SetCheckpointOptions(storage.CheckpointOptions{MinBaseBytes: 1})
			for range 2 {
				must(t, errors.Join(store.BeginCheckpoint(nil), store.FinishCheckpoint()))
			}
			incremental, err := checkpoint.Read(disk, "checkpoint")
			must(t, err)
			base, err := checkpoint.Read(disk, "checkpoint.base")
			must(t, err)
			if name == "checkpoint" {
				binary.BigEndian.PutUint32(incremental[nestedVersionAt:], version)
			} else {
				binary.BigEndian.PutUint32(base, version)
				binary.BigEndian.PutUint32(incremental[baseCRCAt:], crc32.Checksum(base, crc32.MakeTable(crc32.Castagnoli)))
			}
			must(t, errors.Join(checkpoint.Write(disk, "checkpoint", incremental), checkpoint.Write(disk, "checkpoint.base", base)))
			if _, _, err := storage.Open(disk.Kill(), storage.DefaultConfig()); err == nil || !strings.Contains(err.Error(), "malformed checkpoint") {
				t.Errorf("version %d in %s: %v", version, name, err)
			}
		}
	}
}
