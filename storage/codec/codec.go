// Package codec compresses and decompresses record batches, and validates the
// records inside a produced batch.
//
// Decompression uses at most about twice maxBytes, and that only while a buffer
// grows, plus the decoder's own memory (one block of up to 4 MiB for lz4). A
// declared decompressed size is preallocated up to 64 times the input size;
// beyond that the buffer grows with the output.
package codec

import (
	"errors"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/storage/record"
)

// The codec ids, as stored in a batch's attributes.
//
// Source: KIP-110 (zstd).
const (
	None   int8 = 0
	Gzip   int8 = 1
	Snappy int8 = 2
	LZ4    int8 = 3
	Zstd   int8 = 4
)

var names = [...]string{None: "none", Gzip: "gzip", Snappy: "snappy", LZ4: "lz4", Zstd: "zstd"}

var (
	// ErrUnknownCodec means that a codec id or name is not known. Kafka:
	// UNSUPPORTED_COMPRESSION_TYPE, which is not retriable.
	ErrUnknownCodec = errors.New("unknown compression codec")
	// ErrTooLarge means that the decompressed records exceed the limit. Kafka has no such
	// limit. It maps to MESSAGE_TOO_LARGE, to which some producers react by splitting the
	// batch.
	ErrTooLarge = errors.New("decompressed records too large")
	// ErrCorrupt means that the compressed data is malformed. It wraps record.ErrInvalid,
	// and so record.ErrCorrupt. It maps to INVALID_RECORD: the batch's CRC was correct, so a
	// retry cannot help.
	ErrCorrupt = fmt.Errorf("%w: compressed data", record.ErrInvalid)
)

// Name returns a codec's name as in compression.type, or "codec(N)" for an unknown id.
func Name(id int8) string {
	if id < 0 || int(id) >= len(names) {
		return fmt.Sprintf("codec(%d)", id)
	}
	return names[id]
}

// Parse returns the id of the codec with the given Kafka name.
func Parse(name string) (int8, error) {
	for id, n := range names {
		if n == name {
			return int8(id), nil
		}
	}
	return 0, fmt.Errorf("%w: %q", ErrUnknownCodec, name)
}

// Compress appends the compressed form of src to dst. Its only error is ErrUnknownCodec.
// The output is deterministic within one build.
//
// Snappy output is one raw block, as librdkafka writes it. LZ4 output is one frame of
// independent 64 KiB blocks, as the Java client writes it.
func Compress(id int8, dst, src []byte) ([]byte, error) { return compress(id, 0, dst, src) }

// compress is Compress at one of Kafka's levels. 0 is the codec's default.
func compress(id int8, level int, dst, src []byte) ([]byte, error) {
	switch id {
	case None:
		return append(dst, src...), nil
	case Gzip:
		return compressGzip(dst, src, level), nil
	case Snappy:
		return compressSnappy(dst, src), nil
	case LZ4:
		return compressLZ4(dst, src, level), nil
	case Zstd:
		return compressZstd(dst, src, level), nil
	}
	return dst, fmt.Errorf("%w: %d", ErrUnknownCodec, id)
}

// smallZstdBytes is the largest zstd input that Decompress decodes in a pooled buffer. A frame that does not declare its
// size needs a spare block, which costs more than a copy of the output.
const smallZstdBytes = 16 << 10

// Decompress returns the decompressed form of src in a new slice, or src itself for None.
// It accepts what Kafka clients send: multi-member gzip, snappy as a raw block or in
// xerial framing, and lz4 and zstd frames without a dictionary.
//
// It returns ErrUnknownCodec, ErrCorrupt, or ErrTooLarge if the output exceeds maxBytes.
func Decompress(id int8, src []byte, maxBytes int) ([]byte, error) {
	if id != Zstd || len(src) > smallZstdBytes {
		return decompress(id, nil, src, maxBytes)
	}
	buffer := buffers.Get().(*[]byte)
	defer buffers.Put(buffer)
	payload, err := decompress(id, *buffer, src, maxBytes)
	if cap(payload) > maxPooledBytes {
		return payload, err
	}
	retainGrown(buffer, payload)
	return slices.Clone(payload), err
}

// decompress is like Decompress, but reuses dst's capacity if it suffices. The contents of
// dst are ignored.
func decompress(id int8, dst, src []byte, maxBytes int) ([]byte, error) {
	maxBytes = max(maxBytes, 0)
	dst = dst[:0:min(cap(dst), maxBytes)]
	switch id {
	case None:
		if len(src) > maxBytes {
			return nil, tooLargeError(maxBytes)
		}
		return src, nil
	case Gzip:
		return decompressGzip(dst, src, maxBytes)
	case Snappy:
		return decompressSnappy(dst, src, maxBytes)
	case LZ4:
		return decompressLZ4(dst, src, maxBytes)
	case Zstd:
		return decompressZstd(dst, src, maxBytes)
	}
	return nil, fmt.Errorf("%w: %d", ErrUnknownCodec, id)
}

func tooLargeError(maxBytes int) error {
	return fmt.Errorf("%w: more than %d bytes", ErrTooLarge, maxBytes)
}

func corruptError(id int8, cause any) error {
	return fmt.Errorf("%w: %s: %v", ErrCorrupt, names[id], cause)
}
