package storage

import (
	"encoding/binary"
	"errors"
	"hash/crc32"

	"github.com/pawlbroker/pawl/storage/record"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// An indexEntry describes a run: the consecutive batches of a segment that share one entry of its index.
//
// It holds a checksum of the batches' frames. A frame is the first 21 bytes of a batch, which the batch's
// own CRC does not cover: the base offset, length, leader epoch, magic and that CRC.
type indexEntry struct {
	firstOffset record.Offset    // base offset of the run's first batch
	pos         int64            // of that batch, in bytes
	len         int64            // bytes of the run
	maxTime     record.Timestamp // greatest in the segment up to the run's end
	numBatches  uint32           // number of batches in the run
	framesCRC   uint32           // CRC-32C of the batches' frames
}

func (e indexEntry) end() int64 { return e.pos + e.len }

// Layout of an entry on disk. All integers are big endian.
const (
	entryFirstAt   = 0  // int64
	entryPosAt     = 8  // int64
	entryMaxTimeAt = 16 // int64
	entryLenAt     = 24 // uint32
	entryBatchesAt = 28 // uint32
	entryFramesAt  = 32 // uint32
	entryCRCAt     = 36 // uint32, CRC-32C of what is before it
	indexEntrySize = 40
)

func (e indexEntry) appendTo(b []byte) []byte {
	start := len(b)
	b = binary.BigEndian.AppendUint64(b, uint64(e.firstOffset))
	b = binary.BigEndian.AppendUint64(b, uint64(e.pos))
	b = binary.BigEndian.AppendUint64(b, uint64(e.maxTime))
	b = binary.BigEndian.AppendUint32(b, uint32(e.len))
	b = binary.BigEndian.AppendUint32(b, e.numBatches)
	b = binary.BigEndian.AppendUint32(b, e.framesCRC)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b[start:], castagnoli))
}

var errCorruptEntry = errors.New("corrupt index entry")

func decodeEntry(b []byte) (indexEntry, error) {
	if len(b) < indexEntrySize || crc32.Checksum(b[:entryCRCAt], castagnoli) != binary.BigEndian.Uint32(b[entryCRCAt:]) {
		return indexEntry{}, errCorruptEntry
	}
	e := indexEntry{
		firstOffset: record.Offset(binary.BigEndian.Uint64(b[entryFirstAt:])),
		pos:         int64(binary.BigEndian.Uint64(b[entryPosAt:])),
		maxTime:     record.Timestamp(binary.BigEndian.Uint64(b[entryMaxTimeAt:])),
		len:         int64(binary.BigEndian.Uint32(b[entryLenAt:])),
		numBatches:  binary.BigEndian.Uint32(b[entryBatchesAt:]),
		framesCRC:   binary.BigEndian.Uint32(b[entryFramesAt:]),
	}
	if e.pos < 0 || e.len < record.HeaderSize || e.numBatches == 0 {
		return indexEntry{}, errCorruptEntry
	}
	return e, nil
}

func encodeEntries(entries []indexEntry) []byte {
	b := make([]byte, 0, len(entries)*indexEntrySize)
	for _, e := range entries {
		b = e.appendTo(b)
	}
	return b
}

// A runBuilder accumulates the index entry for the last batches of a segment, until they fill the index
// interval or the segment is sealed. Its fields are those of indexEntry.
type runBuilder struct {
	firstOffset record.Offset
	pos         int64
	numBatches  uint32 // 0 if there is no unfinished run
	framesCRC   uint32
}

// add adds a batch at the byte position pos. It reads only the header.
func (r *runBuilder) add(b record.Batch, pos int64) {
	if r.numBatches == 0 {
		*r = runBuilder{firstOffset: b.BaseOffset(), pos: pos}
	}
	r.numBatches++
	r.framesCRC = crc32.Update(r.framesCRC, castagnoli, b.Frame())
}

// entry returns the run's index entry, given that the segment ends at size.
func (r runBuilder) entry(size int64, maxTime record.Timestamp) indexEntry {
	return indexEntry{
		firstOffset: r.firstOffset, pos: r.pos, len: size - r.pos,
		maxTime: maxTime, numBatches: r.numBatches, framesCRC: r.framesCRC,
	}
}
