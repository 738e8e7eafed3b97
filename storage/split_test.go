package storage_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

const splitStepBytes = 2048

// trimmedLog is one sealed segment of records with rising timestamps, the first third of them deleted.
func trimmedLog(t *testing.T, records int) *keyedLog {
	l := newKeyedLog(t, 1)
	l.id.Partition++
	l.history, l.appendedAt = nil, nil
	w := storage.Write{Log: l.id, SegmentBytes: 1 << 30, AppendTime: record.NoTimestamp}
	for offset := range record.Offset(records) {
		r := keyedRecord{key: "key", value: string(bytes.Repeat([]byte{byte(offset)}, 100)), timestamp: 1 + record.Timestamp(offset)}
		b := record.NewBuilder().Append(r.timestamp, []byte(r.key), []byte(r.value)).Build(record.Options{})
		b.Assign(offset, 0)
		w.Batches, l.history, l.appendedAt = append(w.Batches, b), append(l.history, r), append(l.appendedAt, l.now)
	}
	l.must(l.store.Commit([]storage.Write{w})[0].Err)
	_, err := l.store.RaiseStart(l.id, record.Offset(records/3), nil)
	l.must(errors.Join(err, l.roll(), l.checkpoint(), l.checkpoint()))
	return l
}

// splitStep does one step of freeing deleted records, and reports whether there was one to do.
func splitStep(s *storage.Store, id storage.LogID, maxBytes int64) (bool, error) {
	v, err := s.View(id)
	if err != nil {
		return false, err
	}
	progress, err := s.CopyTail(v, maxBytes, true)
	if progress.Swap {
		_, err = s.Split()
	}
	return progress.Swap, err
}

func (l *keyedLog) split() (err error) {
	for more := true; more && err == nil; {
		more, err = splitStep(l.store, l.id, splitStepBytes)
	}
	return err
}

func TestSplitFreesDeletedRecordsWithLessSpaceThanIsRetained(t *testing.T) {
	l := trimmedLog(t, 600)
	size, used := l.view().Size(), l.disk.Used()
	l.disk.SetCapacity(used + size/8)
	l.must(l.split())
	if freed := used - l.disk.Used() + l.disk.UnlinkedBytes(); l.view().Size() != size*2/3 || freed < size/3 {
		t.Errorf("%d of %d bytes remain, and %d were freed", l.view().Size(), size, freed)
	}
	if l.crash(); len(l.check()) != 400 {
		t.Errorf("%d records remain, want 400", len(l.check()))
	}
}

func TestSplitSurvivesCrashOrFullDiskAtEveryCall(t *testing.T) {
	for call, failed := int64(0), true; failed; call++ {
		for _, fault := range []string{"full", "kill", "power"} {
			l := trimmedLog(t, 48)
			size := l.view().Size()
			if fault == "full" {
				l.disk.FillAt(call)
			} else {
				l.disk.CutPowerAt(call, uint64(call))
			}
			err := l.split()
			if failed = errors.Is(err, simdisk.ErrCrashed) || errors.Is(err, storage.ErrNoSpace); !failed && (err != nil || fault != "full" && call < 40) {
				t.Fatalf("%s: ended after %d calls: %v", fault, call, err)
			}
			switch l.disk.SetCapacity(-1); fault {
			case "full":
				l.check()
			case "kill":
				l.disk = l.disk.Kill()
				l.open()
			}
			l.crash()
			l.check()
			if l.must(l.split()); len(l.check()) != 32 || l.view().Size() != size*2/3 {
				t.Fatalf("%s at call %d: %d records in %d of %d bytes", fault, call, len(l.check()), l.view().Size(), size)
			}
		}
	}
}

func TestSplitNeverChangesBytesThatAReaderHolds(t *testing.T) {
	l := trimmedLog(t, 90)
	old := l.view()
	region, err := old.Read(old.Start(), old.End(), 1<<20)
	l.must(err)
	want := make([]byte, region.Len)
	_, err = region.File.ReadAt(want, region.Pos)
	for more := true; more; {
		l.must(err)
		more, err = splitStep(l.store, l.id, splitStepBytes)
		got := make([]byte, region.Len)
		n, _ := region.File.ReadAt(got, region.Pos)
		if !bytes.Equal(got[:n], want[:n]) || n > 0 && (region.Pos+int64(n))%splitStepBytes != 0 {
			t.Fatalf("the region has changed, or ends at the unaligned position %d", region.Pos+int64(n))
		}
	}
	if _, err := old.Read(old.End()-1, old.End(), 1<<20); !errors.Is(err, storage.ErrGone) {
		t.Errorf("read of the old view: %v, want ErrGone", err)
	}
}

func TestCopyTailDeclines(t *testing.T) {
	l := trimmedLog(t, 600)
	if _, err := l.store.CopyTail(l.view(), 100, true); !errors.Is(err, storage.ErrNoSpace) {
		t.Errorf("with room for a tiny step: %v", err)
	}
	l.disk.FlipBit(l.view().Files()[0], l.view().Size()-1, 0)
	if _, err := l.store.CopyTail(l.view(), splitStepBytes, true); !errors.As(err, new(*storage.CorruptionError)) {
		t.Errorf("with corrupt input: %v", err)
	}
	l.disk.FlipBit(l.view().Files()[0], l.view().Size()-1, 0)
	l.crash()
	l.must(l.split())
	first := slices.Collect(l.view().Segments())[0]
	_, err := l.store.RaiseStart(l.id, first.Next+1, nil)
	l.must(err)
	if progress, err := l.store.CopyTail(l.view(), splitStepBytes, false); err != nil || progress.Swap {
		t.Errorf("one deleted record, not urgent: %+v, %v", progress, err)
	}
}

func TestExpiredBelow(t *testing.T) {
	l := trimmedLog(t, 90)
	batchBytes := l.view().Size() / 90
	for _, c := range []struct {
		before      record.Timestamp
		retainBytes int64
		want        record.Offset
	}{
		{-1, -1, 30}, {51, -1, 50}, {-1, 10 * batchBytes, 80}, {-1, 10*batchBytes + 1, 79}, {51, 50 * batchBytes, 50}, {41, 20 * batchBytes, 70},
	} {
		if got, err := l.view().ExpiredBelow(c.before, c.retainBytes); err != nil || got != c.want {
			t.Errorf("%+v: %d, %v", c, got, err)
		}
	}
}

func TestIncrementalCheckpointIncludesASplit(t *testing.T) {
	l := trimmedLog(t, 90)
	l.store.SetCheckpointOptions(storage.CheckpointOptions{MinBaseBytes: 1})
	l.must(errors.Join(l.checkpoint(), l.split()))
	if l.crash(); len(l.check()) != 60 {
		t.Errorf("%d records remain, want 60", len(l.check()))
	}
}
