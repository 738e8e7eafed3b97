package codec

import (
	"encoding/binary"
	"io"
	"sync"

	"github.com/pierrec/lz4/v4"
)

const (
	lz4Magic       = 0x184d2204 // starts every frame; little endian
	lz4HeaderBytes = 7          // minimum: magic, flags, block size and checksum
	lz4StoredBit   = 1 << 31    // set in a block's length if the block is not compressed

	// Positions in the frame header, after the magic.
	lz4FlagsAt       = 4
	lz4DescriptorAt  = 5 // has the block size code
	lz4ContentSizeAt = 6 // only with lz4SizeBit

	// The flags of a frame.
	lz4ContentChecksumBit = 1 << 2
	lz4SizeBit            = 1 << 3 // an 8-byte content size follows
	lz4BlockChecksumBit   = 1 << 4
	lz4IndependentBit     = 1 << 5
	lz4Version            = 1 << 6

	// lz4FastLevel is Kafka's default level, at which it uses the fast compressor.
	lz4FastLevel = 9
)

var lz4Readers = sync.Pool{New: func() any { return &pooledReader[*lz4.Reader]{dec: lz4.NewReader(nil)} }}

var lz4Writers = sync.Pool{New: func() any {
	w := lz4.NewWriter(io.Discard)
	err := w.Apply(lz4.BlockSizeOption(lz4.Block64Kb), lz4.ChecksumOption(false), lz4.ConcurrencyOption(1))
	mustSucceed(err)
	return &pooledWriter[*lz4.Writer]{enc: w}
}}

func decompressLZ4(dst, src []byte, maxBytes int) ([]byte, error) {
	// Check the magic here, because the library also reads lz4's legacy format, which Kafka's clients cannot.
	if len(src) < lz4HeaderBytes || binary.LittleEndian.Uint32(src) != lz4Magic {
		return nil, corruptError(LZ4, "no frame header")
	}
	declared := uint64(4 * len(src)) // an estimate, unless the frame declares its size
	if src[lz4FlagsAt]&lz4SizeBit != 0 && len(src) >= lz4HeaderBytes+8 {
		declared = binary.LittleEndian.Uint64(src[lz4ContentSizeAt:])
	}
	r := lz4Readers.Get().(*pooledReader[*lz4.Reader])
	// Return the reader to the pool only if the frame's blocks are independent. Linked blocks refer to
	// earlier output, which the reader keeps even after Reset, so the next frame could read that data.
	if src[lz4FlagsAt]&lz4IndependentBit != 0 {
		defer lz4Readers.Put(r)
	}
	defer r.src.Reset(nil)
	r.src.Reset(src)
	r.dec.Reset(&r.src)
	out, err := readAll(r.dec, dst, initialSize(declared, len(src), maxBytes), maxBytes)
	return out, decodeError(LZ4, err)
}

// compressLZ4 appends one frame to dst. level is Kafka's compression.lz4.level, or 0 for the default.
func compressLZ4(dst, src []byte, level int) []byte {
	effort := lz4.Fast
	if level > 0 && level != lz4FastLevel {
		// The library's Level1 already searches as deep as the reference encoder's level 10, and each
		// further level is twice the previous one. So levels up to 10 become Level1, and 13 and above
		// Level4.
		effort = lz4.Level1 << min(max(level-10, 0), 3)
	}
	w := lz4Writers.Get().(*pooledWriter[*lz4.Writer])
	defer lz4Writers.Put(w)
	w.dst.p = dst
	w.enc.Reset(&w.dst)
	mustSucceed(w.enc.Apply(lz4.CompressionLevelOption(effort)))
	_, err := w.enc.Write(src)
	return w.finish(err, w.enc.Close())
}
