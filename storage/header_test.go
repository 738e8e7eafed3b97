package storage_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// A client can check only the batches that it is sent, so a header that changes after it was written or verified must
// not make a read pass over its batch.
func TestCorruptHeaderHidesNoBatch(t *testing.T) {
	const batches = 4
	for _, compacted := range []bool{false, true} {
		for pos := range int64(record.HeaderSize) {
			for _, target := range []int64{batches - 2, batches - 1} {
				for bit := range uint(2) {
					l := newEmptyLog(t)
					for i := range byte(batches + 1) {
						b := record.NewBuilder().Append(1000, []byte{i, 0}, []byte("a")).Append(1001+record.Timestamp(i), []byte{i, 1}, []byte("b")).Build(record.Options{})
						b.Assign(2*record.Offset(i), 0)
						if l.appendBatches(b); i >= batches-1 {
							l.must(l.roll())
						}
					}
					if compacted {
						l.must(l.pass())
					}
					l.must(l.checkpoint())
					v, offset := l.view(), record.Offset(2*target+1)
					want, err := v.Read(offset, v.End(), 1)
					l.must(err)
					if v.MayHaveGaps(offset) != compacted || !l.disk.FlipBit(v.Files()[0], want.Pos+pos, bit) {
						t.Fatal("the log is not as intended")
					}
					got, _, err := v.ReadForConsumer(offset, v.End(), 1, storage.AbortIndex{})
					if (got.Pos != want.Pos || got.Len == 0) && !errors.As(err, new(*storage.CorruptionError)) {
						t.Errorf("compacted=%t, batch %d, byte %d, bit %d: read at %d, want %d: %v", compacted, target, pos, bit, got.Pos, want.Pos, err)
					}
					found, err := v.OffsetForTimestamp(1001+record.Timestamp(target), v.End())
					if found.Offset != offset && !errors.As(err, new(*storage.CorruptionError)) {
						t.Errorf("compacted=%t, batch %d, byte %d, bit %d: found offset %d, want %d: %v", compacted, target, pos, bit, found.Offset, offset, err)
					}
				}
			}
		}
	}
}

// A client cannot detect a changed base offset, so a read must if it sees the header, and so must a host that copies it.
func TestChangedBaseOffsetIsFoundByReadsAndCopies(t *testing.T) {
	const batches, lowestByte = 3, 7
	for target := range int64(batches + 1) { // the last one changes nothing
		l := newEmptyLog(t)
		for i := range record.Offset(batches) {
			b := record.NewBuilder().Append(1000, nil, []byte("a")).Build(record.Options{})
			b.Assign(i, 0)
			l.appendBatches(b)
		}
		l.must(l.checkpoint())
		v := l.view()
		region, _ := v.Find(0, batches, 1<<20)
		if target < batches && !l.disk.FlipBit(v.Files()[0], target*region.Len/batches+lowestByte, 6) {
			t.Fatal("the log is not as intended")
		}
		data := make([]byte, region.Len)
		_, err := region.File.ReadAt(data, region.Pos)
		l.must(err)
		for size := 1; size <= len(data); size++ {
			check, found := region.CheckOffsets(), false
			for chunk := range slices.Chunk(data, size) {
				found = found || errors.As(check.Add(chunk), new(*storage.CorruptionError))
			}
			if found != (target < batches) {
				t.Fatalf("batch %d, in chunks of %d bytes: found %t", target, size, found)
			}
		}
		if _, err := v.Read(0, batches-1, 1<<20); target < batches-1 && !errors.As(err, new(*storage.CorruptionError)) {
			t.Errorf("batch %d is read: %v", target, err)
		}
	}
}
