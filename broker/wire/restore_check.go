package wire

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// checkRestored validates the records of a Produce with the flag backupwire.Restore: batches with consecutive
// offsets, as a log holds them.
func checkRestored(records []byte, maxDecompressed int) ProduceEntry {
	var batches []record.Batch
	for len(batches) == 0 || len(records) > 0 {
		batch, rest, err := record.Cut(records) // splits off one batch and checks its CRC; fails on empty input
		if err == nil {
			err = checkRestoredOffsets(batches, batch)
		}
		if err == nil {
			err = codec.CheckRestored(batch, maxDecompressed)
		}
		if err != nil {
			return ProduceEntry{Err: fmt.Errorf("%w: restored batch %d: %v", ErrInvalidRecord, len(batches), err), Unframed: true}
		}
		batches = append(batches, batch)
		records = rest
	}
	return ProduceEntry{Batch: batches[0], Restored: batches}
}

// checkRestoredOffsets returns an error unless batch continues the earlier ones, within the limits of one request.
func checkRestoredOffsets(earlier []record.Batch, batch record.Batch) error {
	switch {
	case len(earlier) == backupwire.MaxRestoreBatches:
		return fmt.Errorf("more than %d batches", backupwire.MaxRestoreBatches)
	case batch.BaseOffset() > backupwire.MaxOffset || batch.NextOffset() > backupwire.MaxOffset:
		return fmt.Errorf("offsets above %d", int64(backupwire.MaxOffset))
	case len(earlier) == 0:
		return nil
	}
	if want := earlier[len(earlier)-1].NextOffset(); batch.BaseOffset() != want {
		return fmt.Errorf("base offset %d, want %d", batch.BaseOffset(), want)
	}
	if batch.NextOffset()-earlier[0].BaseOffset() > backupwire.MaxRestoreOffsets {
		return fmt.Errorf("more than %d offsets", backupwire.MaxRestoreOffsets)
	}
	return nil
}
