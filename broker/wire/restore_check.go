package wire

import (
	"fmt"

	"github.com/pawlbroker/pawl/internal/backup/backupwire"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// checkRestored validates the records of a Produce with the flag backupwire.Restore: batches with consecutive
// offsets, as a log holds them.
func checkRestored(records []byte, maxDecompressed int) ProduceEntry {
	var batches []record.Batch
	for len(batches) == 0 || len(records) > 0 {
		batch, rest, err := record.Cut(records)
		switch {
		case err != nil:
		case len(batches) == backupwire.MaxRestoreBatches:
			err = fmt.Errorf("more than %d batches", backupwire.MaxRestoreBatches)
		case batch.BaseOffset() > backupwire.MaxOffset || batch.NextOffset() > backupwire.MaxOffset:
			err = fmt.Errorf("offsets above %d", int64(backupwire.MaxOffset))
		case len(batches) > 0 && batch.BaseOffset() != batches[len(batches)-1].NextOffset():
			err = fmt.Errorf("base offset %d, want %d", batch.BaseOffset(), batches[len(batches)-1].NextOffset())
		case len(batches) > 0 && batch.NextOffset()-batches[0].BaseOffset() > backupwire.MaxRestoreOffsets:
			err = fmt.Errorf("more than %d offsets", backupwire.MaxRestoreOffsets)
		default:
			err = codec.CheckRestored(batch, maxDecompressed)
		}
		if err != nil {
			return ProduceEntry{Err: fmt.Errorf("%w: restored batch %d: %v", ErrInvalidRecord, len(batches), err), Unframed: true}
		}
		batches, records = append(batches, batch), rest
	}
	return ProduceEntry{Batch: batches[0], Restored: batches}
}
