package wire

import (
	"errors"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/storage/record"
)

func restoredBatch(base record.Offset, options record.Options) record.Batch {
	b := record.NewBuilder().Append(5, nil, []byte("a")).Append(7, nil, nil).Build(options)
	b.Assign(base, 0)
	return b
}

func TestCheckRestored(t *testing.T) {
	stamped := restoredBatch(9, record.Options{})
	stamped.SetLogAppendTime(100)
	valid := slices.Concat(restoredBatch(3, record.Options{}), record.Gap(5, 9, record.NoEpoch), stamped)
	if e := checkRestored(valid, 1<<20); e.Err != nil || len(e.Restored) != 3 {
		t.Errorf("%d batches, %v", len(e.Restored), e.Err)
	}

	wrongTime, movedGap := restoredBatch(0, record.Options{}), record.Gap(0, 5, 0)
	want := slices.Clone(wrongTime)
	for _, inexact := range []record.Timestamp{record.NoTimestamp, want.MaxTimestamp() + 1} {
		wrongTime.SetMaxTimestamp(inexact)
		if e := checkRestored(wrongTime, 1<<20); e.Err != nil || !slices.Equal(e.Batch, want) {
			t.Errorf("max timestamp %d: got %x, %v", inexact, e.Batch, e.Err)
		}
	}
	movedGap.Assign(1, 0)
	var tooMany []byte
	for i := range record.Offset(backupwire.MaxRestoreBatches + 1) {
		tooMany = append(tooMany, record.Gap(i, i+1, 0)...)
	}
	for name, records := range map[string][]byte{
		"empty": nil, "truncated": valid[:len(valid)-1], "too many": tooMany, "moved gap": movedGap,
		"hole":     slices.Concat(record.Gap(0, 5, 0), record.Gap(6, 7, 0)),
		"producer": restoredBatch(0, record.Options{Producer: &record.Producer{ID: 1}}),
		"too wide": slices.Concat(record.Gap(0, backupwire.MaxRestoreOffsets, 0), restoredBatch(backupwire.MaxRestoreOffsets, record.Options{})),
		"too high": record.Gap(backupwire.MaxOffset, backupwire.MaxOffset+1, 0),
		"marker":   record.NewMarker(1, 0, record.Marker{Commit: true}, 1),
	} {
		if e := checkRestored(records, 1<<20); !errors.Is(e.Err, ErrInvalidRecord) || e.Restored != nil {
			t.Errorf("%s: %v", name, e.Err)
		}
	}
}

func FuzzCheckRestored(f *testing.F) {
	f.Add([]byte(slices.Concat(restoredBatch(3, record.Options{}), record.Gap(5, 9, 0))))
	f.Fuzz(func(t *testing.T, records []byte) {
		e := checkRestored(records, 1<<20)
		if e.Err == nil && !slices.Equal(slices.Concat(e.Restored...), records) {
			t.Fatal("the batches are not the records")
		}
	})
}
