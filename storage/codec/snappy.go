package codec

import (
	"encoding/binary"
	"strings"

	"github.com/klauspost/compress/s2"
)

// The Java client uses the xerial framing of snappy:
//
//	magic 8 bytes | version int32 | compatible version int32 | chunks
//	chunk: length int32 | a raw snappy block of that length
//
// All integers are big endian. The header may recur between chunks, if streams were
// concatenated. A raw block cannot begin with the magic, which would decode as a copy
// from before the start of the output.
const (
	xerialMagic       = "\x82SNAPPY\x00"
	xerialHeaderBytes = len(xerialMagic) + 8
)

// snappyMaxRatio bounds snappy's expansion: three bytes decode to at most 64.
const snappyMaxRatio = 22

func decompressSnappy(dst, src []byte, maxBytes int) ([]byte, error) {
	if !isXerial(src) {
		return appendSnappyBlock(dst, src, maxBytes)
	}
	// Add up the declared sizes of the blocks first, so that the output is allocated once.
	total, err := foldChunks(src, 0, func(total int, block []byte) (int, error) {
		n, err := snappyBlockSize(block, maxBytes-total)
		return total + n, err
	})
	if err != nil {
		return nil, err
	}
	if cap(dst) < total {
		dst = make([]byte, 0, total)
	}
	return foldChunks(src, dst, func(dst, block []byte) ([]byte, error) {
		return appendSnappyBlock(dst, block, maxBytes)
	})
}

func isXerial(src []byte) bool {
	return len(src) >= xerialHeaderBytes && strings.HasPrefix(string(src[:len(xerialMagic)]), xerialMagic)
}

// foldChunks folds step over the snappy blocks of xerial-framed src.
func foldChunks[T any](src []byte, sum T, step func(T, []byte) (T, error)) (T, error) {
	for len(src) > 0 {
		if isXerial(src) {
			src = src[xerialHeaderBytes:]
			continue
		}
		if len(src) < 4 {
			return sum, corruptError(Snappy, "truncated chunk length")
		}
		n := binary.BigEndian.Uint32(src)
		src = src[4:]
		if uint64(n) > uint64(len(src)) {
			return sum, corruptError(Snappy, "chunk length exceeds the remaining input")
		}
		var err error
		if sum, err = step(sum, src[:n]); err != nil {
			return sum, err
		}
		src = src[n:]
	}
	return sum, nil
}

// snappyBlockSize returns a block's declared decompressed size. It fails if that size is
// impossible for the block or exceeds maxBytes.
func snappyBlockSize(block []byte, maxBytes int) (int, error) {
	n, err := s2.DecodedLen(block)
	switch {
	case err != nil:
		return 0, corruptError(Snappy, err)
	case n > snappyMaxRatio*len(block):
		return 0, corruptError(Snappy, "declared decompressed length is impossible for the block size")
	case n > maxBytes:
		return 0, tooLargeError(maxBytes)
	}
	return n, nil
}

// appendSnappyBlock decompresses one block and appends it to dst. It fails if dst would
// exceed maxBytes.
func appendSnappyBlock(dst, block []byte, maxBytes int) ([]byte, error) {
	n, err := snappyBlockSize(block, maxBytes-len(dst))
	if err != nil {
		return nil, err
	}
	end := len(dst) + n
	if cap(dst) < end {
		grown := make([]byte, len(dst), end)
		copy(grown, dst)
		dst = grown
	}
	if _, err := s2.Decode(dst[len(dst):end:end], block); err != nil {
		return nil, corruptError(Snappy, err)
	}
	return dst[:end], nil
}

func compressSnappy(dst, src []byte) []byte {
	maxLen := s2.MaxEncodedLen(len(src))
	start := len(dst)
	if cap(dst)-start < maxLen {
		dst = append(make([]byte, 0, start+maxLen), dst...)
	}
	encoded := s2.EncodeSnappy(dst[start:start+maxLen], src)
	return dst[:start+len(encoded)]
}
