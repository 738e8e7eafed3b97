package storage

// This file encodes and decodes the records of the logs' journal. An extent is a range of batches in a
// segment that a record refers to instead of holding a copy. A generation is the number in a segment's file
// name that keeps the name unique when a log is truncated, reset or compacted. A partition snapshot is the state of a
// partition's producers and its high watermark as of an offset, which storage keeps as opaque bytes.

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/pawlbroker/pawl/storage/record"
)

// Kinds of journal record. Every record starts with its kind and a log id; see FORMAT.md.
const (
	kindBatches  = 1 // batches and their position in a segment
	kindExtent   = 2 // the position of batches that were synced in their segment
	kindTruncate = 3 // the log ends at a new offset, and continues in a new segment
	kindDelete   = 4 // the log is deleted
	kindStart    = 5 // the new log start offset, and the partition snapshot at it
	kindReset    = 6 // the log is empty and starts at a new offset

	// The following kinds occur only in a store that uses the newest format; see Store.Upgrade.
	kindRoll       = 7 // the active segment is sealed; the record names the next one
	kindReplace    = 8 // a compacted segment replaces those in its range; the position is its size
	kindCompaction = 9 // the log's compaction state

	// The following kinds occur only after a Write with SkipJournal.
	kindUnsynced = 10 // like kindExtent, but the segment was not synced
	kindSynced   = 11 // the segments that begin below the offset were synced
)

// A segmentPos is a byte position in a segment.
type segmentPos struct {
	log        LogID
	base       record.Offset // of the segment
	generation uint32        // of the segment
	pos        int64
}

// A journalRecord is a decoded journal record. Its kind determines which fields are valid. Of segmentPos, only log
// is valid in a kindDelete, kindStart, kindReset, kindCompaction or kindSynced.
type journalRecord struct {
	kind byte
	segmentPos

	batches []byte // kindBatches

	// These fields describe an extent, which is a kindExtent or a kindUnsynced.
	extentBytes int64         // total size of the batches
	firstOffset record.Offset // base offset of the first batch
	headersCRC  uint32        // CRC-32C of the batches' headers

	// offset is the new log end offset in an extent or a kindTruncate, the new log start offset in a
	// kindStart, and both in a kindReset. In a kindReplace it is the offset after the new segment. For
	// kindSynced, see that constant.
	offset record.Offset

	startSnapshot []byte // kindStart, kindReset: the partition snapshot at the new log start

	// nextGeneration is that of the new active segment after a kindTruncate or kindReset. If a kindTruncate
	// ends inside a segment, shortensSegment is set: segmentPos is then the segment's new end, entries is the
	// number of index entries that it keeps, and lastEntry is the last of those.
	nextGeneration  uint32
	shortensSegment bool
	entries         int64
	lastEntry       indexEntry

	// With offset and entries, these describe the segment of a kindReplace.
	maxTime record.Timestamp
	times   segmentTimes

	compaction Compaction // kindCompaction
}

func (r journalRecord) isExtent() bool { return r.kind == kindExtent || r.kind == kindUnsynced }

// Sizes of records in bytes. All integers are big endian.
const (
	logHeaderSize = 1 + 16 + 4                                     // kind, topic, partition
	posHeaderSize = logHeaderSize + 8 + 4 + 8                      // segment base, generation, position
	extentSize    = posHeaderSize + 8 + 16 + 4                     // length, first and next offset, header checksum
	truncateSize  = posHeaderSize + 8 + 4 + 1 + 8 + indexEntrySize // offset, generation, flag, entries, last entry
	startSize     = logHeaderSize + 8                              // offset; a kindStart's snapshot follows
	resetSize     = startSize + 4                                  // offset, generation; a snapshot may follow

	replaceSize    = posHeaderSize + 6*8 // next offset, index entries, four timestamps
	compactionSize = logHeaderSize + 3*8 // the three offsets of a Compaction
)

func putLogHeader(b []byte, kind byte, id LogID) {
	b[0] = kind
	copy(b[1:], id.Topic[:])
	binary.BigEndian.PutUint32(b[17:], uint32(id.Partition))
}

func putPosHeader(b []byte, kind byte, p segmentPos) {
	putLogHeader(b, kind, p.log)
	binary.BigEndian.PutUint64(b[logHeaderSize:], uint64(p.base))
	binary.BigEndian.PutUint32(b[logHeaderSize+8:], p.generation)
	binary.BigEndian.PutUint64(b[logHeaderSize+12:], uint64(p.pos))
}

// encode serializes the record. Commit groups bypass it for batches, which they copy directly into
// the journal draft.
func (r journalRecord) encode() []byte {
	switch r.kind {
	case kindDelete:
		b := make([]byte, logHeaderSize)
		putLogHeader(b, r.kind, r.log)
		return b
	case kindCompaction:
		b := make([]byte, logHeaderSize, compactionSize)
		putLogHeader(b, r.kind, r.log)
		return r.compaction.appendTo(b)
	case kindStart, kindSynced:
		b := make([]byte, logHeaderSize, startSize+len(r.startSnapshot))
		putLogHeader(b, r.kind, r.log)
		b = binary.BigEndian.AppendUint64(b, uint64(r.offset))
		return append(b, r.startSnapshot...)
	case kindReset:
		b := make([]byte, logHeaderSize, resetSize)
		putLogHeader(b, r.kind, r.log)
		b = binary.BigEndian.AppendUint64(b, uint64(r.offset))
		return append(binary.BigEndian.AppendUint32(b, r.nextGeneration), r.startSnapshot...)
	}
	// The remaining kinds have a segmentPos.
	b := make([]byte, posHeaderSize, truncateSize)
	putPosHeader(b, r.kind, r.segmentPos)
	switch r.kind {
	case kindBatches:
		return append(b, r.batches...)
	case kindRoll:
		return b
	case kindReplace:
		return r.times.appendTo(appendInts(b, int64(r.offset), r.entries, int64(r.maxTime)))
	case kindExtent, kindUnsynced:
		b = binary.BigEndian.AppendUint64(b, uint64(r.extentBytes))
		b = binary.BigEndian.AppendUint64(b, uint64(r.firstOffset))
		b = binary.BigEndian.AppendUint64(b, uint64(r.offset))
		return binary.BigEndian.AppendUint32(b, r.headersCRC)
	}
	// Only kindTruncate is left.
	b = binary.BigEndian.AppendUint64(b, uint64(r.offset))
	b = binary.BigEndian.AppendUint32(b, r.nextGeneration)
	flag := byte(0)
	if r.shortensSegment {
		flag = 1
	}
	b = append(b, flag)
	b = binary.BigEndian.AppendUint64(b, uint64(r.entries))
	return r.lastEntry.appendTo(b)
}

var errMalformedRecord = errors.New("malformed journal record")

// decodeJournalRecord is the inverse of encode. It returns errMalformedRecord for an unknown kind, a wrong size or an
// impossible value. The batches of the result alias b.
func decodeJournalRecord(b []byte) (journalRecord, error) {
	if len(b) < logHeaderSize {
		return journalRecord{}, errMalformedRecord
	}
	r := journalRecord{kind: b[0]}
	copy(r.log.Topic[:], b[1:])
	r.log.Partition = int32(binary.BigEndian.Uint32(b[17:]))
	rest := b[logHeaderSize:]
	switch {
	case r.kind == kindDelete && len(rest) == 0:
		return r, nil
	case r.kind == kindStart && len(b) >= startSize, r.kind == kindSynced && len(b) == startSize:
		r.offset = record.Offset(binary.BigEndian.Uint64(rest))
		if len(b) > startSize {
			r.startSnapshot = slices.Clone(b[startSize:])
		}
		return r, nil
	case r.kind == kindReset && len(b) >= resetSize:
		r.offset = record.Offset(binary.BigEndian.Uint64(rest))
		r.nextGeneration = binary.BigEndian.Uint32(rest[8:])
		if len(b) > resetSize {
			r.startSnapshot = slices.Clone(b[resetSize:])
		}
		return r, nil
	case r.kind == kindCompaction && len(b) == compactionSize:
		r.compaction = (&payloadReader{rest: rest}).compaction()
		return r, nil
	case len(b) < posHeaderSize:
		return journalRecord{}, errMalformedRecord
	}

	// The remaining kinds have a segmentPos.
	r.base = record.Offset(binary.BigEndian.Uint64(rest))
	r.generation = binary.BigEndian.Uint32(rest[8:])
	r.pos = int64(binary.BigEndian.Uint64(rest[12:]))
	rest = b[posHeaderSize:]
	if r.pos < 0 {
		return journalRecord{}, errMalformedRecord
	}
	switch {
	case r.kind == kindBatches && len(rest) > 0:
		r.batches = rest
		return r, nil
	case r.isExtent() && len(b) == extentSize:
		r.extentBytes = int64(binary.BigEndian.Uint64(rest))
		r.firstOffset = record.Offset(binary.BigEndian.Uint64(rest[8:]))
		r.offset = record.Offset(binary.BigEndian.Uint64(rest[16:]))
		r.headersCRC = binary.BigEndian.Uint32(rest[24:])
		if r.extentBytes > 0 && r.firstOffset < r.offset {
			return r, nil
		}
	case r.kind == kindRoll && len(rest) == 0:
		return r, nil
	case r.kind == kindReplace && len(b) == replaceSize:
		in := &payloadReader{rest: rest}
		r.offset = record.Offset(in.i64())
		r.entries = in.i64()
		r.maxTime = record.Timestamp(in.i64())
		r.times = in.times()
		if r.base < r.offset && r.entries > 0 {
			return r, nil
		}
	case r.kind == kindTruncate && len(b) == truncateSize:
		return r, r.decodeTruncate(rest)
	}
	return journalRecord{}, errMalformedRecord
}

// decodeTruncate decodes the fields of a kindTruncate that follow its segmentPos. The index entry is always
// present, but is meaningful, and so must be valid, only if shortensSegment is set.
func (r *journalRecord) decodeTruncate(rest []byte) error {
	r.offset = record.Offset(binary.BigEndian.Uint64(rest))
	r.nextGeneration = binary.BigEndian.Uint32(rest[8:])
	r.shortensSegment = rest[12] == 1
	r.entries = int64(binary.BigEndian.Uint64(rest[13:]))
	if rest[12] > 1 || r.entries < 0 {
		return errMalformedRecord
	}
	if !r.shortensSegment {
		return nil
	}
	var err error
	if r.lastEntry, err = decodeEntry(rest[21:]); err != nil {
		return errMalformedRecord
	}
	return nil
}
