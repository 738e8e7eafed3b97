package wire

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

// produceZstdVersion is the first Produce version with zstd.
//
// Source: KIP-110.
const produceZstdVersion = 7

// checkProduce validates the batch of each partition and moves it out of the request. A request with the Restore tag
// comes from the restore of a backup. It must have a single partition, which may have several batches. So may each
// partition of a cluster link's request.
func checkProduce(req *kmsg.ProduceRequest, maxDecompressed int) []ProduceEntry {
	n := 0
	for i := range req.Topics {
		n += len(req.Topics[i].Partitions)
	}
	entries := make([]ProduceEntry, 0, n)
	restores := backupwire.Restore.In(&req.UnknownTags)
	_, mirrors := linkwire.FenceOf(req)
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			p := &req.Topics[i].Partitions[j]
			switch {
			case !restores && !mirrors:
				entries = append(entries, checkRecords(p.Records, req.Version, maxDecompressed))
			case n == 1 || mirrors:
				entries = append(entries, checkRestored(p.Records, maxDecompressed))
			default:
				entries = append(entries, ProduceEntry{Err: fmt.Errorf("%w: a restore takes one partition per request", ErrInvalidRecord), Unframed: true})
			}
			p.Records = nil
		}
	}
	return entries
}

// checkRecords validates the records of one partition of a Produce: that they are exactly one batch, then
// its CRC, then the decompressed records. codec.Validate also corrects a wrong max timestamp in the batch
// header, in place.
func checkRecords(records []byte, version int16, maxDecompressed int) ProduceEntry {
	// Unframed makes the node report this error ahead of others, such as invalid acks.
	if err := checkFraming(records, version); err != nil {
		return ProduceEntry{Err: err, Unframed: true}
	}
	batch, _, err := record.Cut(records)
	// ErrInvalidRecord is not retriable, unlike the CORRUPT_MESSAGE that a failed CRC check yields.
	if errors.Is(err, record.ErrOffsetRange) { // the CRC is right, so a retry cannot help
		err = fmt.Errorf("%w: %w", ErrInvalidRecord, err)
	}
	if err != nil {
		return ProduceEntry{Err: err}
	}
	facts, sizes, err := codec.Validate(batch, maxDecompressed)
	if errors.Is(err, codec.ErrTooLarge) {
		err = fmt.Errorf("%w; the broker's socket.request.max.bytes raises this limit", err)
	}
	if err != nil {
		return ProduceEntry{Err: err}
	}
	return ProduceEntry{Batch: batch, Facts: facts, Sizes: sizes}
}

// magicOffset is the position of the format version, in batches and in older message sets.
const magicOffset = 16

// checkFraming returns an error unless records is exactly one batch that the version allows.
func checkFraming(records []byte, version int16) error {
	if len(records) == 0 {
		return fmt.Errorf("%w: no record batch", ErrInvalidRecord)
	}
	if len(records) > magicOffset && records[magicOffset] != 2 { // only record batches (format 2) are stored
		return fmt.Errorf("%w: magic %d", record.ErrMagic, records[magicOffset])
	}
	batch, rest, err := record.Peek(records)
	switch {
	case errors.Is(err, record.ErrShort): // the frame was whole, so a retry cannot help
		return fmt.Errorf("%w: %w", ErrInvalidRecord, err)
	case err != nil:
		return err
	case batch.Codec() == codec.Zstd && version < produceZstdVersion:
		return fmt.Errorf("%w: zstd in Produce version %d, needs %d", ErrUnsupportedCompression, version, produceZstdVersion)
	case len(rest) > 0:
		return fmt.Errorf("%w: %d bytes after the record batch", ErrInvalidRecord, len(rest))
	}
	return nil
}
