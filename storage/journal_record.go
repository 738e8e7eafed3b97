package storage

// This file encodes and decodes the records of the logs' journal. An extent is a range of batches in a
// segment that a record refers to instead of holding a copy. A generation is the number in a segment's file
// name that keeps the name unique when a log is truncated, reset or compacted.

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/pawlbroker/pawl/storage/record"
)

// Kinds of journal record. Every record starts with its kind and a log id; see FORMAT.md.
const (
	kindBatches  = 1 // batches and their place in a segment
	kindExtent   = 2 // the place of batches that were synced in their segment
	kindTruncate = 3 // the log ends at a new offset, and continues in a new segment
	kindDelete   = 4 // the log is deleted
	kindStart    = 5 // the new log start offset, and the partition snapshot at it
	kindReset    = 6 // the log is empty and starts at a new offset

	// The following kinds occur only in a store that uses the newest format; see Store.Upgrade.
	kindRoll       = 7 // the active segment is sealed; the place is the next one
	kindReplace    = 8 // a compacted segment replaces those in its range; the position is its size
	kindCompaction = 9 // the log's compaction state

	// The following kinds occur only after a Write with SkipJournal.
	kindUnsynced = 10 // like kindExtent, but the segment was not synced
	kindSynced   = 11 // the segments that begin below the offset were synced
)

// A place is a byte position in a segment.
type place struct {
	log        LogID
	base       record.Offset // of the segment
	generation uint32        // of the segment
	pos        int64
}

// A logRecord is a decoded journal record. Its kind determines which fields are valid. Of place, only log
// is valid in a kindDelete, kindStart, kindReset, kindCompaction or kindSynced.
type logRecord struct {
	kind byte
	place

	batches []byte // kindBatches

	// These fields describe an extent, which is a kindExtent or a kindUnsynced.
	len     int64         // bytes
	first   record.Offset // base offset of the first batch
	headers uint32        // CRC-32C of the batches' headers

	// offset is the new log end offset in an extent or a kindTruncate, the new log start offset in a
	// kindStart, and both in a kindReset. In a kindReplace it is the offset after the new segment. For
	// kindSynced, see that constant.
	offset record.Offset

	deleted []byte // kindStart: the partition snapshot at the new log start

	// next is the generation of the new active segment after a kindTruncate or kindReset. If a
	// kindTruncate ends inside a segment, cut is set: place is then the segment's new end, entries
	// is the number of index entries that it keeps, and last is the last of those.
	next    uint32
	cut     bool
	entries int64
	last    indexEntry

	// With offset and entries, these describe the segment of a kindReplace.
	maxTime record.Timestamp
	times   segmentTimes

	compaction Compaction // kindCompaction
}

func (r logRecord) isExtent() bool { return r.kind == kindExtent || r.kind == kindUnsynced }

// Sizes of records in bytes. All integers are big endian.
const (
	logHead      = 1 + 16 + 4                            // kind, topic, partition
	placeHead    = logHead + 8 + 4 + 8                   // segment base, generation, position
	extentSize   = placeHead + 8 + 16 + 4                // length, first and next offset, header checksum
	truncateSize = placeHead + 8 + 4 + 1 + 8 + entrySize // offset, next, cut, entries, last
	startSize    = logHead + 8                           // offset; a kindStart's snapshot follows
	resetSize    = startSize + 4                         // offset, next

	replaceSize    = placeHead + 6*8 // next offset, index entries, four timestamps
	compactionSize = logHead + 3*8   // the three offsets of a Compaction
)

func putHead(b []byte, kind byte, id LogID) {
	b[0] = kind
	copy(b[1:], id.Topic[:])
	binary.BigEndian.PutUint32(b[17:], uint32(id.Partition))
}

func putPlace(b []byte, kind byte, p place) {
	putHead(b, kind, p.log)
	binary.BigEndian.PutUint64(b[logHead:], uint64(p.base))
	binary.BigEndian.PutUint32(b[logHead+8:], p.generation)
	binary.BigEndian.PutUint64(b[logHead+12:], uint64(p.pos))
}

// encode serializes the record. Commit groups bypass it for batches, which they copy directly into
// the journal draft.
func (r logRecord) encode() []byte {
	switch r.kind {
	case kindDelete:
		b := make([]byte, logHead)
		putHead(b, r.kind, r.log)
		return b
	case kindCompaction:
		b := make([]byte, logHead, compactionSize)
		putHead(b, r.kind, r.log)
		return r.compaction.appendTo(b)
	case kindStart, kindSynced:
		b := make([]byte, logHead, startSize+len(r.deleted))
		putHead(b, r.kind, r.log)
		b = binary.BigEndian.AppendUint64(b, uint64(r.offset))
		return append(b, r.deleted...)
	case kindReset:
		b := make([]byte, logHead, resetSize)
		putHead(b, r.kind, r.log)
		b = binary.BigEndian.AppendUint64(b, uint64(r.offset))
		return binary.BigEndian.AppendUint32(b, r.next)
	}
	// The remaining kinds have a place.
	b := make([]byte, placeHead, truncateSize)
	putPlace(b, r.kind, r.place)
	switch r.kind {
	case kindBatches:
		return append(b, r.batches...)
	case kindRoll:
		return b
	case kindReplace:
		return r.times.appendTo(appendInts(b, int64(r.offset), r.entries, int64(r.maxTime)))
	case kindExtent, kindUnsynced:
		b = binary.BigEndian.AppendUint64(b, uint64(r.len))
		b = binary.BigEndian.AppendUint64(b, uint64(r.first))
		b = binary.BigEndian.AppendUint64(b, uint64(r.offset))
		return binary.BigEndian.AppendUint32(b, r.headers)
	}
	// Only kindTruncate is left.
	b = binary.BigEndian.AppendUint64(b, uint64(r.offset))
	b = binary.BigEndian.AppendUint32(b, r.next)
	cut := byte(0)
	if r.cut {
		cut = 1
	}
	b = append(b, cut)
	b = binary.BigEndian.AppendUint64(b, uint64(r.entries))
	return r.last.appendTo(b)
}

var errRecord = errors.New("malformed journal record")

// decodeRecord is the inverse of encode. It returns errRecord for an unknown kind, a wrong size or an
// impossible value. The batches of the result alias b.
func decodeRecord(b []byte) (logRecord, error) {
	if len(b) < logHead {
		return logRecord{}, errRecord
	}
	r := logRecord{kind: b[0]}
	copy(r.log.Topic[:], b[1:])
	r.log.Partition = int32(binary.BigEndian.Uint32(b[17:]))
	rest := b[logHead:]
	switch {
	case r.kind == kindDelete && len(rest) == 0:
		return r, nil
	case r.kind == kindStart && len(b) >= startSize, r.kind == kindSynced && len(b) == startSize:
		r.offset = record.Offset(binary.BigEndian.Uint64(rest))
		if len(b) > startSize {
			r.deleted = slices.Clone(b[startSize:])
		}
		return r, nil
	case r.kind == kindReset && len(b) == resetSize:
		r.offset = record.Offset(binary.BigEndian.Uint64(rest))
		r.next = binary.BigEndian.Uint32(rest[8:])
		return r, nil
	case r.kind == kindCompaction && len(b) == compactionSize:
		r.compaction = (&reader{b: rest}).compaction()
		return r, nil
	case len(b) < placeHead:
		return logRecord{}, errRecord
	}
	r.base = record.Offset(binary.BigEndian.Uint64(rest))
	r.generation = binary.BigEndian.Uint32(rest[8:])
	r.pos = int64(binary.BigEndian.Uint64(rest[12:]))
	if rest = b[placeHead:]; r.pos < 0 {
		return logRecord{}, errRecord
	}
	switch {
	case r.kind == kindBatches && len(rest) > 0:
		r.batches = rest
		return r, nil
	case r.isExtent() && len(b) == extentSize:
		r.len = int64(binary.BigEndian.Uint64(rest))
		r.first = record.Offset(binary.BigEndian.Uint64(rest[8:]))
		r.offset = record.Offset(binary.BigEndian.Uint64(rest[16:]))
		r.headers = binary.BigEndian.Uint32(rest[24:])
		if r.len > 0 && r.first < r.offset {
			return r, nil
		}
	case r.kind == kindRoll && len(rest) == 0:
		return r, nil
	case r.kind == kindReplace && len(b) == replaceSize:
		in := &reader{b: rest}
		r.offset, r.entries, r.maxTime, r.times = record.Offset(in.u64()), in.u64(), record.Timestamp(in.u64()), in.times()
		if r.base < r.offset && r.entries > 0 {
			return r, nil
		}
	case r.kind == kindTruncate && len(b) == truncateSize:
		return r, r.decodeTruncate(rest)
	}
	return logRecord{}, errRecord
}

// decodeTruncate decodes the fields of a kindTruncate that follow its place. The index entry is always
// present, but is meaningful, and so must be valid, only if cut is set.
func (r *logRecord) decodeTruncate(rest []byte) error {
	r.offset = record.Offset(binary.BigEndian.Uint64(rest))
	r.next = binary.BigEndian.Uint32(rest[8:])
	r.cut = rest[12] == 1
	r.entries = int64(binary.BigEndian.Uint64(rest[13:]))
	if rest[12] > 1 || r.entries < 0 {
		return errRecord
	}
	var err error
	if r.last, err = decodeEntry(rest[21:]); err != nil && r.cut {
		return errRecord
	}
	if !r.cut {
		r.last = indexEntry{}
	}
	return nil
}
