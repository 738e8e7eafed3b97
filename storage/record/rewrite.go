package record

import (
	"encoding/binary"
	"math"
)

// Gap returns a batch without records that stands for the offsets [base, next),
// which compaction has removed. Gap batches keep a log's offsets contiguous.
// Clients skip them as they skip the empty batches that Kafka's cleaner leaves.
//
// The base sequence means nothing without a producer. It holds the low bits of
// next, which puts the end of the gap under the protection of the CRC.
func Gap(base, next Offset, epoch LeaderEpoch) Batch {
	b := NewBuilder().Build(Options{})
	b.Assign(base, epoch)
	binary.BigEndian.PutUint32(b[lastOffsetDeltaAt:], uint32(next-base-1))
	binary.BigEndian.PutUint32(b[baseSequenceAt:], uint32(next&math.MaxInt32))
	b.updateCRC()
	return b
}

// IsGap reports whether b was made by Gap and still ends where it did then.
func (b Batch) IsGap() bool {
	return b.Count() == 0 && b.ProducerID() == NoProducer && b.BaseSequence() == Sequence(b.NextOffset()&math.MaxInt32)
}

// A Rewriter builds a copy of a batch with a subset of its records. The copy
// keeps the offset range, leader epoch, producer and codec of the original.
type Rewriter struct {
	original                    Batch
	uncompressed                []byte // room for the header, then the uncompressed records
	compressed                  []byte // the header and the compressed records
	count                       int32
	baseTimestamp, maxTimestamp Timestamp // of the copy
	hasHorizon                  bool      // baseTimestamp is a delete horizon (KIP-534), not the first record's timestamp
}

// Reset starts a copy of b with the given delete horizon, or with none if that is
// NoTimestamp.
func (w *Rewriter) Reset(b Batch, horizon Timestamp) {
	*w = Rewriter{
		original: b, uncompressed: append(w.uncompressed[:0], b[:HeaderSize]...), compressed: w.compressed,
		baseTimestamp: horizon, maxTimestamp: NoTimestamp, hasHorizon: horizon != NoTimestamp,
	}
}

// Add copies a record of the original batch.
func (w *Rewriter) Add(r *Record) {
	timestamp := w.original.BaseTimestamp() + Timestamp(r.TimestampDelta)
	if w.count == 0 && !w.hasHorizon {
		w.baseTimestamp = timestamp
	}
	w.count++
	w.maxTimestamp = max(w.maxTimestamp, timestamp)
	delta := int64(timestamp - w.baseTimestamp)
	size := 1 + VarintSize(delta) + VarintSize(int64(r.OffsetDelta)) + fieldSize(r.Key) + fieldSize(r.Value) +
		VarintSize(int64(r.HeaderCount)) + len(r.RawHeaders)
	p := append(AppendVarint(w.uncompressed, int32(size)), byte(r.Attributes))
	p = AppendVarint(AppendVarlong(p, delta), r.OffsetDelta)
	p = appendField(appendField(p, r.Key), r.Value)
	w.uncompressed = append(AppendVarint(p, r.HeaderCount), r.RawHeaders...)
}

// fieldSize is the encoded size of a key or value. The length -1 of a null one takes one byte, as 0 does.
func fieldSize(f []byte) int { return VarintSize(int64(len(f))) + len(f) }

// Finish returns the copy, which is valid until the next Reset.
func (w *Rewriter) Finish(compress Compressor) (Batch, error) {
	b := Batch(w.uncompressed)
	attributes := w.original.Attributes() &^ deleteHorizonBit
	if w.hasHorizon {
		attributes |= deleteHorizonBit
	}
	switch {
	case w.count == 0:
		// A batch without records has no payload to compress.
		attributes &^= codecMask
	case w.original.Codec() != 0:
		var err error
		if w.compressed, err = compress(w.original.Codec(), append(w.compressed[:0], b[:HeaderSize]...), b.Payload()); err != nil {
			return nil, err
		}
		b = w.compressed
	}
	// With LogAppendTime the max timestamp is the time of every record, and does not follow from their
	// deltas.
	if w.count > 0 && w.original.LogAppendTime() {
		w.maxTimestamp = w.original.MaxTimestamp()
	}
	binary.BigEndian.PutUint32(b[batchLengthAt:], uint32(len(b)-lengthOverhead))
	binary.BigEndian.PutUint16(b[attributesAt:], uint16(attributes))
	binary.BigEndian.PutUint64(b[baseTimestampAt:], uint64(w.baseTimestamp))
	binary.BigEndian.PutUint64(b[maxTimestampAt:], uint64(w.maxTimestamp))
	binary.BigEndian.PutUint32(b[recordCountAt:], uint32(w.count))
	b.updateCRC()
	return b, nil
}
