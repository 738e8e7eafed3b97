package codec

import (
	"errors"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// zstdMaxWindow is the window of zstd's highest level, and the default limit of the
// reference decoder. A large window takes no memory here, because DecodeAll uses the
// output buffer as its window.
const zstdMaxWindow = 128 << 20

var zstdDecoders = sync.Pool{New: func() any {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(zstdMaxWindow), zstd.WithDecodeAllCapLimit(true))
	mustSucceed(err)
	return d
}}

// zstdEncoders has a pool for each of the encoder's speeds.
var zstdEncoders [zstd.SpeedBestCompression + 1]sync.Pool

// The largest decompressed size and the smallest encoded size of a zstd block. If a frame
// does not declare its size, the decoder needs spare capacity for a whole block, and
// reports corrupt input without it.
const (
	zstdMaxBlockBytes = 128 << 10
	zstdMinBlockBytes = 4
)

func decompressZstd(dst, src []byte, maxBytes int) ([]byte, error) {
	// limit is the largest buffer worth trying: the most that src can expand to, plus a spare block.
	// size is the first buffer, from the declared content size (FCS) or else an estimate.
	limit := min(maxBytes, (len(src)/zstdMinBlockBytes+1)*zstdMaxBlockBytes) + zstdMaxBlockBytes
	size := initialSize(uint64(4*len(src)), len(src), maxBytes) + zstdMaxBlockBytes
	var header zstd.Header
	if err := header.Decode(src); err == nil && header.HasFCS {
		if header.FrameContentSize > uint64(maxBytes) {
			return nil, tooLargeError(maxBytes)
		}
		size = initialSize(header.FrameContentSize, len(src), maxBytes)
	}
	if cap(dst) < size {
		dst = make([]byte, 0, size)
	}
	d := zstdDecoders.Get().(*zstd.Decoder)
	defer zstdDecoders.Put(d)
	for {
		out, err := d.DecodeAll(src, dst)
		decoded := len(out)  // after an error, how much it had decoded
		capacity := cap(dst) // DecodeAll never grows dst
		switch {
		case decoded > maxBytes:
			return nil, tooLargeError(maxBytes)
		case err == nil:
			return out, nil
		case capacity < limit && (errors.Is(err, zstd.ErrDecoderSizeExceeded) || capacity-decoded < zstdMaxBlockBytes):
			// The decoder has reported that the buffer is too small, or has failed with less than a block
			// of space left, which may mean the same. Decoding cannot resume, so start again with a larger
			// buffer. Geometric growth bounds the total cost of the retries.
			dst = make([]byte, 0, min(max(4*capacity, decoded+2*zstdMaxBlockBytes), limit))
		case errors.Is(err, zstd.ErrDecoderSizeExceeded):
			return nil, tooLargeError(maxBytes)
		default:
			return nil, corruptError(Zstd, err)
		}
	}
}

func compressZstd(dst, src []byte, level int) []byte {
	speed := zstd.SpeedDefault
	if level != 0 {
		// A slower setting takes 5 to 40 times as long, and 30 MB for each encoder.
		speed = min(zstd.EncoderLevelFromZstd(level), zstd.SpeedBestCompression)
	}
	e, ok := zstdEncoders[speed].Get().(*zstd.Encoder)
	if !ok {
		var err error
		e, err = zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithLowerEncoderMem(true), zstd.WithEncoderLevel(speed))
		mustSucceed(err)
	}
	defer zstdEncoders[speed].Put(e)
	return e.EncodeAll(src, dst)
}
