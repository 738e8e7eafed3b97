package storage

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

	kindRoll       = 7 // the active segment is sealed; the record names the next one
	kindReplace    = 8 // a compacted segment replaces those in its range; the position is its size
	kindCompaction = 9 // the log's compaction state

	// The following kinds occur only after a Write with SkipJournal.
	kindUnsynced = 10 // like kindExtent, but the segment was not synced
	kindSynced   = 11 // the segments that begin below the offset were synced

	kindWatermark = 12 // the log's high watermark; see Watermark

	// kindStartInParts is the encoding of a kindStart whose snapshot has shared parts. No journalRecord has this kind.
	kindStartInParts = 13
)

// A segmentPos is a byte position in a segment.
type segmentPos struct {
	log        LogID
	base       record.Offset // of the segment
	generation uint32        // of the segment
	pos        int64
}

// A journalRecord is a decoded journal record. Its kind determines which fields are valid.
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
	// kindSynced and kindWatermark, see those constants.
	offset record.Offset

	startSnapshot []byte // kindStart, kindReset: the partition snapshot at the new log start
	startParts    []Part // kindStart: that snapshot instead, unless it is nil; may have references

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
	logHeaderSize  = 1 + 16 + 4                                     // kind, topic, partition
	posHeaderSize  = logHeaderSize + 8 + 4 + 8                      // segment base, generation, position
	extentSize     = posHeaderSize + 8 + 16 + 4                     // length, first and next offset, header checksum
	truncateSize   = posHeaderSize + 8 + 4 + 1 + 8 + indexEntrySize // offset, generation, flag, entries, last entry
	compactionSize = logHeaderSize + 3*8                            // the three offsets of a Compaction
	watermarkSize  = logHeaderSize + 8
)

// hasPos reports whether the record's encoding has all of segmentPos, rather than only the log.
func (r *journalRecord) hasPos() bool {
	switch r.kind {
	case kindDelete, kindStart, kindStartInParts, kindReset, kindCompaction, kindSynced, kindWatermark:
		return false
	}
	return true
}

func (r *journalRecord) encode() []byte { return r.appendTo(make([]byte, 0, truncateSize)) }

func (r *journalRecord) appendTo(b []byte) []byte {
	if r.startParts != nil {
		b = appendInts(r.log.appendTo(append(b, kindStartInParts)), r.offset)
		return append(b, slices.Concat(encodeParts(r.startParts)...)...)
	}
	b = r.log.appendTo(append(b, r.kind))
	if r.hasPos() {
		b = appendInts(b, r.base)
		b = binary.BigEndian.AppendUint32(b, r.generation)
		b = appendInts(b, r.pos)
	}
	switch r.kind {
	case kindBatches:
		b = append(b, r.batches...)
	case kindExtent, kindUnsynced:
		b = appendInts(b, r.extentBytes, int64(r.firstOffset), int64(r.offset))
		b = binary.BigEndian.AppendUint32(b, r.headersCRC)
	case kindStart, kindSynced, kindWatermark:
		b = append(appendInts(b, r.offset), r.startSnapshot...)
	case kindReset:
		b = binary.BigEndian.AppendUint32(appendInts(b, r.offset), r.nextGeneration)
		b = append(b, r.startSnapshot...)
	case kindTruncate:
		b = binary.BigEndian.AppendUint32(appendInts(b, r.offset), r.nextGeneration)
		b = appendBool(b, r.shortensSegment)
		b = r.lastEntry.appendTo(appendInts(b, r.entries))
	case kindReplace:
		b = r.times.appendTo(appendInts(b, int64(r.offset), r.entries, int64(r.maxTime)))
	case kindCompaction:
		b = r.compaction.appendTo(b)
	}
	return b
}

var errMalformedRecord = errors.New("malformed journal record")

// decodeJournalRecord is the inverse of encode. It returns errMalformedRecord for an unknown kind, a wrong size or an
// impossible value, except that a malformed kindWatermark becomes one without effect. The batches of the result alias b.
func decodeJournalRecord(b []byte) (journalRecord, error) {
	in := payloadReader{rest: b}
	r := journalRecord{kind: in.u8()}
	r.log = in.logID()
	if r.hasPos() {
		r.base, r.generation, r.pos = in.offset(), in.u32(), in.i64()
	}
	valid := r.decodeFields(&in)
	switch {
	case valid && r.pos >= 0 && !in.failed && len(in.rest) == 0:
		return r, nil
	case r.kind == kindWatermark: // no other record depends on it
		return journalRecord{kind: kindWatermark, offset: noWatermark}, nil
	}
	return journalRecord{}, errMalformedRecord
}

// decodeFields decodes what follows the segmentPos.
func (r *journalRecord) decodeFields(in *payloadReader) (valid bool) {
	switch r.kind {
	case kindDelete, kindRoll:
	case kindBatches:
		r.batches = in.takeRest()
		return len(r.batches) > 0
	case kindExtent, kindUnsynced:
		r.extentBytes, r.firstOffset, r.offset, r.headersCRC = in.i64(), in.offset(), in.offset(), in.u32()
		return r.extentBytes > 0 && r.firstOffset < r.offset
	case kindSynced, kindWatermark:
		r.offset = in.offset()
	case kindStart:
		r.offset, r.startSnapshot = in.offset(), slices.Clone(in.takeRest())
	case kindStartInParts:
		r.kind, r.offset = kindStart, in.offset()
		r.startParts = in.parts()
		for i, p := range r.startParts {
			if !p.IsShared() { // it aliases the journal's buffer
				r.startParts[i].Data = slices.Clone(p.Data)
			}
		}
		return slices.ContainsFunc(r.startParts, Part.IsShared)
	case kindReset:
		r.offset, r.nextGeneration, r.startSnapshot = in.offset(), in.u32(), slices.Clone(in.takeRest())
	case kindTruncate:
		r.offset, r.nextGeneration = in.offset(), in.u32()
		flag := in.u8()
		r.shortensSegment, r.entries = flag == 1, in.i64()
		var err error
		if entry := in.take(indexEntrySize); r.shortensSegment { // otherwise it is only padding
			r.lastEntry, err = decodeEntry(entry)
		}
		return flag <= 1 && r.entries >= 0 && err == nil
	case kindReplace:
		r.offset, r.entries, r.maxTime, r.times = in.offset(), in.i64(), record.Timestamp(in.i64()), in.times()
		return r.base < r.offset && r.entries > 0
	case kindCompaction:
		r.compaction = in.compaction()
	default:
		return false
	}
	return true
}
