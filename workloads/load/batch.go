package load

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"math/rand/v2"

	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Positions in a record batch of magic 2, big endian.
const (
	batchHeaderBytes   = 61
	batchLengthPos     = 8
	crcPos             = 17
	attributesPos      = 21
	lastOffsetDeltaPos = 23
	firstTimestampPos  = 27
	maxTimestampPos    = 35
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Compression types in a batch's attributes.
const (
	codecLZ4  = 3
	codecZstd = 4
)

// encodeBatch returns an uncompressed batch with the given number of records and the timestamp millis. Each
// value has size random bytes, which are the same in every run.
func encodeBatch(records, size int, millis int64) []byte {
	source := rand.NewChaCha8([32]byte{})
	payload := encodeRecords(records, size, func(value []byte) { source.Read(value) })
	return addBatchHeader(payload, records, 0, millis)
}

// compressibleRecords returns the records section of a batch whose values are drawn from a small vocabulary, so that
// LZ4 shrinks them to about half.
func compressibleRecords(records, size int) []byte {
	const words, wordBytes = 256, 8
	vocabulary := randomBytes(words * wordBytes)
	source := rand.New(rand.NewPCG(0, 0))
	return encodeRecords(records, size, func(value []byte) {
		// Fill the value with random words. The last one may be truncated.
		for len(value) > 0 {
			start := source.IntN(words) * wordBytes
			n := copy(value, vocabulary[start:start+wordBytes])
			value = value[n:]
		}
	})
}

// encodeZstdBatch streams the records, as the Java producer does, so the frame does not declare their size.
func encodeZstdBatch(records, size int, millis int64) ([]byte, error) {
	var compressed bytes.Buffer
	w, err := zstd.NewWriter(&compressed, zstd.WithEncoderCRC(false), zstd.WithWindowSize(2<<20))
	if err != nil {
		return nil, err
	}
	_, err = w.Write(compressibleRecords(records, size))
	if err := errors.Join(err, w.Close()); err != nil {
		return nil, err
	}
	return addBatchHeader(compressed.Bytes(), records, codecZstd, millis), nil
}

func encodeLZ4Batch(records, size int, millis int64) ([]byte, error) {
	var compressed bytes.Buffer
	w := lz4.NewWriter(&compressed)
	if err := w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false)); err != nil { // as the Java producer does
		return nil, err
	}
	if _, err := w.Write(compressibleRecords(records, size)); err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return addBatchHeader(compressed.Bytes(), records, codecLZ4, millis), nil
}

// encodeRecords returns the records section of a batch. fill sets each value of size bytes.
func encodeRecords(records, size int, fill func(value []byte)) (payload []byte) {
	for i := range records {
		value := make([]byte, size)
		fill(value)
		r := kmsg.Record{OffsetDelta: int32(i), Value: value}
		// Length counts the bytes that follow it. While it is 0 it takes one byte, so a trial encoding
		// gives its value.
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		payload = r.AppendTo(payload)
	}
	return payload
}

// addBatchHeader puts a header with a CRC before the encoded records.
func addBatchHeader(payload []byte, records int, attributes int16, millis int64) []byte {
	batch := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, Attributes: attributes,
		// Length counts the bytes after its own four.
		Length:          int32(batchHeaderBytes - batchLengthPos - 4 + len(payload)),
		LastOffsetDelta: int32(records - 1),
		ProducerID:      -1, ProducerEpoch: -1, FirstSequence: -1,
		NumRecords: int32(records), Records: payload,
	}
	encoded := batch.AppendTo(nil)
	setTimestamp(encoded, millis)
	return encoded
}

// setTimestamp gives all records of a batch the timestamp millis, and sets its CRC.
func setTimestamp(batch []byte, millis int64) {
	binary.BigEndian.PutUint64(batch[firstTimestampPos:], uint64(millis))
	binary.BigEndian.PutUint64(batch[maxTimestampPos:], uint64(millis))
	binary.BigEndian.PutUint32(batch[crcPos:], crc32.Checksum(batch[attributesPos:], castagnoli))
}
