package storage

import (
	"fmt"

	"github.com/pawlbroker/pawl/storage/record"
)

// An OffsetCheck verifies the base offsets of a region's batches while a host copies them. No CRC covers a base offset,
// so a client would accept one that has changed on disk since the log wrote or verified it.
type OffsetCheck struct {
	region   Region
	base     record.Offset // of the next batch
	pos      int64         // of the next batch
	previous int64         // the position of the batch before it, or of the first

	skipBytes   int64 // until the next batch
	header      [record.HeaderSize]byte
	headerBytes int
}

// CheckOffsets returns a check of the region. It accepts any bytes unless HasBase is set.
func (r Region) CheckOffsets() OffsetCheck {
	return OffsetCheck{region: r, base: r.Base, pos: r.Pos, previous: r.Pos}
}

// Add takes the next bytes of the region. Its error is a *RegionError that wraps a *CorruptionError.
func (c *OffsetCheck) Add(data []byte) error {
	for c.region.HasBase {
		skipped := min(c.skipBytes, int64(len(data)))
		copied := copy(c.header[c.headerBytes:], data[skipped:])
		data = data[skipped+int64(copied):]
		c.skipBytes -= skipped
		if c.headerBytes += copied; c.headerBytes < record.HeaderSize {
			break
		}
		header := record.Batch(c.header[:])
		size, err := batchSize(header)
		if err == nil && header.BaseOffset() != c.base {
			err = fmt.Errorf("base offset %d at position %d, want %d", header.BaseOffset(), c.pos, c.base)
		}
		if err != nil { // the cause may be the length or the last offset of the previous batch
			return &RegionError{Region: c.region, Err: &CorruptionError{File: c.region.File.Name(), Pos: c.previous, What: err.Error()}}
		}
		c.base, c.previous, c.pos = header.NextOffset(), c.pos, c.pos+size
		c.skipBytes, c.headerBytes = size-record.HeaderSize, 0
	}
	return nil
}
