package record

import "encoding/binary"

// Header is one header of a record to build. A nil Value is null.
type Header struct {
	Key   string
	Value []byte
}

// Producer makes a batch idempotent.
type Producer struct {
	ID           ProducerID
	Epoch        ProducerEpoch
	BaseSequence Sequence
}

// Options are the header fields of a batch that do not follow from its records.
type Options struct {
	Producer      *Producer // nil for a batch that is not idempotent
	Transactional bool
	Control       bool // the records are markers
}

// A Compressor appends src, compressed by the codec of that number, to dst.
type Compressor func(codec int8, dst, src []byte) ([]byte, error)

// A Builder encodes records as one batch, as a producer does: with base offset 0, no leader epoch,
// and offset deltas from 0. The batch must stay below 2 GiB.
type Builder struct {
	records                     []byte // in wire form, not compressed
	body                        []byte // scratch
	count                       int32
	baseTimestamp, maxTimestamp Timestamp
}

// NewBuilder returns a builder without records.
func NewBuilder() *Builder { return &Builder{baseTimestamp: NoTimestamp, maxTimestamp: NoTimestamp} }

// Append adds a record and returns b. A nil key or value is null. The first
// record's timestamp is the base of the others.
func (b *Builder) Append(timestamp Timestamp, key, value []byte, headers ...Header) *Builder {
	if b.count == 0 {
		b.baseTimestamp = timestamp
	}
	b.maxTimestamp = max(b.maxTimestamp, timestamp)
	body := append(b.body[:0], 0) // attributes
	body = AppendVarlong(body, int64(timestamp-b.baseTimestamp))
	body = AppendVarint(body, b.count)
	body = appendField(body, key)
	body = appendField(body, value)
	body = AppendVarint(body, int32(len(headers)))
	for _, h := range headers {
		body = AppendVarint(body, int32(len(h.Key)))
		body = append(body, h.Key...)
		body = appendField(body, h.Value)
	}
	b.records = AppendVarint(b.records, int32(len(body)))
	b.records = append(b.records, body...)
	b.body = body
	b.count++
	return b
}

func appendField(dst, f []byte) []byte {
	if f == nil {
		return AppendVarint(dst, -1)
	}
	return append(AppendVarint(dst, int32(len(f))), f...)
}

// Count returns the number of records appended.
func (b *Builder) Count() int32 { return b.count }

// Size returns the uncompressed size of the batch so far, in bytes.
func (b *Builder) Size() int { return HeaderSize + len(b.records) }

// Build returns the uncompressed batch. The caller may append more records afterwards.
func (b *Builder) Build(o Options) Batch {
	batch := make(Batch, HeaderSize, b.Size())
	return b.finish(append(batch, b.records...), 0, o)
}

// Compressed returns the batch with its records compressed. It fails only if compress does.
func (b *Builder) Compressed(o Options, codec int8, compress Compressor) (Batch, error) {
	batch, err := compress(codec, make(Batch, HeaderSize, HeaderSize+len(b.records)/2), b.records)
	if err != nil {
		return nil, err
	}
	return b.finish(batch, codec, o), nil
}

func (b *Builder) finish(batch Batch, codec int8, o Options) Batch {
	p := Producer{ID: NoProducer, Epoch: -1, BaseSequence: NoSequence}
	if o.Producer != nil {
		p = *o.Producer
	}
	attributes := int16(codec) & codecMask
	if o.Transactional {
		attributes |= transactionalBit
	}
	if o.Control {
		attributes |= controlBit
	}
	batch.Assign(0, NoEpoch)
	batch[magicAt] = supportedMagic
	binary.BigEndian.PutUint32(batch[batchLengthAt:], uint32(len(batch)-lengthOverhead))
	binary.BigEndian.PutUint16(batch[attributesAt:], uint16(attributes))
	binary.BigEndian.PutUint32(batch[lastOffsetDeltaAt:], uint32(max(b.count-1, 0)))
	binary.BigEndian.PutUint64(batch[baseTimestampAt:], uint64(b.baseTimestamp))
	binary.BigEndian.PutUint64(batch[maxTimestampAt:], uint64(b.maxTimestamp))
	binary.BigEndian.PutUint64(batch[producerIDAt:], uint64(p.ID))
	binary.BigEndian.PutUint16(batch[producerEpochAt:], uint16(p.Epoch))
	binary.BigEndian.PutUint32(batch[baseSequenceAt:], uint32(p.BaseSequence))
	binary.BigEndian.PutUint32(batch[recordCountAt:], uint32(b.count))
	batch.updateCRC()
	return batch
}
