package codec

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/pierrec/lz4/v4"
)

// This file checks that an LZ4 frame is portable: that the Java client and librdkafka can both read
// it. They are stricter than the Go decoder. A block is a series of sequences, each with a token (a
// literal length and a match length of four bits each), the literals, and a two-byte match offset.
// Literals are copied to the output as they are, and a match repeats earlier output.
//
// lz4Violation checks any frame, in a second pass after decompression, and lz4BlockSize checks each of its
// blocks. Those two define the rules. The functions before them are a fast path for the usual frames.

// The reference decoder's rules for the end of a block.
const (
	lz4MinMatch     = 4
	lz4LastLiterals = 5  // a block ends in at least this many literals
	lz4LastMatch    = 12 // no match starts closer to the end of the output buffer
)

// The bits of a frame header that have only one portable value.
const (
	fixedFlagBits       = 0b1100_0011 // the version, a reserved bit and the dictionary bit
	fixedDescriptorBits = 0b1100_1111 // the reserved bits, and the top bit of the block size code
	validDescriptor     = 0b0100_0000 // no reserved bit, and a code of 4 to 7
)

// lz4BlockBytes returns a frame's block size. The codes 4 to 7 stand for 64 KiB, 256 KiB, 1 MiB and 4 MiB.
func lz4BlockBytes(descriptor byte) int { return 1 << (8 + 2*(descriptor>>4&7)) }

// lz4LongLength in a field of a token means that the length continues in further bytes.
const lz4LongLength = 15

// lz4MinBlockBytes is the smallest block size that a frame can declare, and the one of the Java producer and librdkafka.
const lz4MinBlockBytes = 64 << 10

var lz4Blocks = sync.Pool{New: func() any { return new([]byte) }}

// decompressCommonLZ4 is a fast path that does the work of decompressLZ4 and lz4Violation in one pass, for a frame of
// independent blocks whose only option is a checksum of the content. It reports false for any other frame, and for one
// that may be invalid or too large. The caller then falls back to those two functions.
func decompressCommonLZ4(dst, src []byte, maxBytes int) (out []byte, ok bool) {
	if len(src) < lz4HeaderBytes || binary.LittleEndian.Uint32(src) != lz4Magic {
		return nil, false
	}
	flags, descriptor := src[lz4FlagsAt], src[lz4DescriptorAt]
	ok = flags&^lz4ContentChecksumBit == lz4Version|lz4IndependentBit && descriptor&fixedDescriptorBits == validDescriptor &&
		src[lz4HeaderBytes-1] == byte(xxHash32(src[lz4FlagsAt:lz4HeaderBytes-1])>>8)
	blockBytes := lz4BlockBytes(descriptor)
	out, src = dst[:0], src[lz4HeaderBytes:]
	// Each block starts with its length in four bytes. A zero is the end mark, which only the checksum may follow.
	for ok && len(src) >= 4 {
		header := binary.LittleEndian.Uint32(src)
		n := int(header &^ lz4StoredBit)
		src = src[4:]
		if header == 0 && flags&lz4ContentChecksumBit != 0 {
			return out, len(src) == 4 && binary.LittleEndian.Uint32(src) == xxHash32(out)
		} else if header == 0 {
			return out, len(src) == 0
		}
		// Give up on a block that is empty, truncated or too large.
		if n == 0 || n > min(len(src), blockBytes, maxBytes-len(out)) {
			break
		}
		if header&lz4StoredBit != 0 {
			out = append(out, src[:n]...)
		} else {
			// Most large blocks are far from full. If this room is too little, the fallback enlarges the caller's buffer.
			room := min(max(cap(out)-len(out), lz4MinBlockBytes, 4*n), blockBytes, maxBytes-len(out))
			out, ok = appendPortableBlock(out, src[:n], room, blockBytes)
		}
		src = src[n:]
	}
	return nil, false
}

// appendPortableBlock decompresses a block to at most room bytes, and appends it to dst if lz4BlockSize would accept
// the block. It can usually avoid calling lz4BlockSize, which is a second pass.
//
// To check that the block ends in five literals, it decodes a copy whose last five bytes
// are zero. If they are literals, only the last five bytes of the output differ, and are
// restored. Otherwise the decoder finds an offset of zero or runs out of input, and fails.
func appendPortableBlock(dst, block []byte, room, blockBytes int) ([]byte, bool) {
	tail := len(block) - lz4LastLiterals
	if tail <= 0 {
		return nil, false
	}
	scratch := lz4Blocks.Get().(*[]byte)
	defer lz4Blocks.Put(scratch)
	*scratch = append((*scratch)[:0], block...)
	clear((*scratch)[tail:])
	dst = slices.Grow(dst, room)
	out := dst[len(dst):][:room]
	size, err := lz4.UncompressBlock(*scratch, out)
	if err != nil || size < lz4LastLiterals {
		return nil, false
	}
	// The position of the last match is the one rule left. Only if it is in doubt does lz4BlockSize check
	// it.
	if mayMatchLate(block, out[:size], blockBytes) && lz4BlockSize(block, blockBytes) < 0 {
		return nil, false
	}
	copy(out[size-lz4LastLiterals:], block[tail:])
	return dst[:len(dst)+size], true
}

// mayMatchLate reports whether the last match of a block could start within lz4LastMatch bytes of the end
// of the output buffer. out is the block's output. That takes a nearly full block that ends in a short match and
// few literals. For each such pair of lengths, it checks whether the end of the block could encode them. It may
// therefore report false positives.
func mayMatchLate(block, out []byte, blockBytes int) bool {
	// A block ends with: token | literals | match offset | last token | last literals.
	const offsetBytes = 2
	lastStart := blockBytes - lz4LastMatch // the last position in out at which a match may start
	for literals := lz4LastLiterals; len(out)-literals-lz4MinMatch > lastStart; literals++ {
		tokenAt := len(block) - literals - 1
		if int(block[tokenAt]>>4) != literals {
			continue
		}
		for match := lz4MinMatch; len(out)-literals-match > lastStart; match++ {
			beforeOffset := block[:max(tokenAt-offsetBytes, 0)]
			outBeforeMatch := out[:len(out)-literals-match]
			if mayPrecedeMatch(beforeOffset, outBeforeMatch, match) {
				return true
			}
		}
	}
	return false
}

// mayPrecedeMatch reports whether block could end with the token and the literals of a sequence whose match has
// the given short length. out is the output before that match, and so ends with the same literals.
func mayPrecedeMatch(block, out []byte, match int) bool {
	for n := range min(len(block), lz4LongLength) {
		previous := block[len(block)-n-1] // the token if there are n literals, and otherwise one of them
		if int(previous) == n<<4|(match-lz4MinMatch) {
			return true
		}
		if previous != out[len(out)-n-1] {
			return false
		}
	}
	return true
}

// lz4Violation describes why some client cannot read src, or returns "". The caller has already
// decompressed src to size bytes. src must be exactly one frame: Java ignores trailing bytes, and
// librdkafka fails on them.
func lz4Violation(src []byte, size int) string {
	flags, descriptor := src[lz4FlagsAt], src[lz4DescriptorAt]
	switch {
	case flags&lz4IndependentBit == 0:
		return "linked blocks"
	case flags&fixedFlagBits != lz4Version || descriptor&fixedDescriptorBits != validDescriptor:
		return "a dictionary, a reserved bit or an unknown version in the frame header"
	}
	maxBlockBytes := lz4BlockBytes(descriptor)
	pos := lz4HeaderBytes + 8*flagBit(flags, lz4SizeBit)
	// Walk the blocks, each of which starts with its length in four bytes. size counts down the output that
	// they have not yet accounted for.
	for pos <= len(src)-4 {
		header := binary.LittleEndian.Uint32(src[pos:])
		n := int(header &^ lz4StoredBit)
		pos += 4
		if n == 0 {
			// A length of 0 ends the frame. Output that is left over came from a later one.
			if size != 0 {
				return "data after the first end mark"
			}
			pos += 4 * flagBit(flags, lz4ContentChecksumBit)
			if pos == len(src) {
				return ""
			} else if pos < len(src) {
				return "bytes after the first frame"
			}
		}
		if n == 0 || n > len(src)-pos {
			break
		}
		decoded := n
		if header&lz4StoredBit == 0 {
			decoded = lz4BlockSize(src[pos:pos+n], maxBlockBytes)
		}
		if decoded <= 0 || n > maxBlockBytes {
			return "a block that is empty or too large, refers to another or does not end in five literals"
		}
		pos += n + 4*flagBit(flags, lz4BlockChecksumBit)
		size -= decoded
	}
	return "a truncated frame"
}

// flagBit returns 1 if flags has a bit of mask, and otherwise 0.
func flagBit(flags, mask byte) int { return int(min(flags&mask, 1)) }

// lz4BlockSize returns the decompressed size of a block, or -1 if it is not
// independent or breaks the reference decoder's rules for the end of a block.
func lz4BlockSize(block []byte, maxBytes int) (size int) {
	for pos := 0; pos < len(block); {
		// Read one sequence; size is the output so far.
		literals, match := int(block[pos]>>4), int(block[pos]&0xf)
		pos++
		if literals == lz4LongLength {
			literals, pos = lz4Length(block, pos)
		}
		// Skip the literals. The last sequence ends with them, and has no match.
		pos += literals
		size += literals
		if pos == len(block) && size <= maxBytes {
			return size
		}
		// Skip the match offset. At least a token and the final literals must follow it, and the match must
		// not start too close to the end of the output buffer.
		pos += 2
		if pos+1+lz4LastLiterals > len(block) || size > maxBytes-lz4LastMatch {
			break
		}
		// A match that reaches back beyond the block's own output would depend on an earlier block.
		if offset := int(binary.LittleEndian.Uint16(block[pos-2:])); offset == 0 || offset > size {
			break
		}
		if match == lz4LongLength {
			match, pos = lz4Length(block, pos)
			if pos+lz4LastLiterals > len(block) {
				break
			}
		}
		// The match must leave room for the final literals.
		size += lz4MinMatch + match
		if size > maxBytes-lz4LastLiterals {
			break
		}
	}
	return -1
}

// lz4Length reads the extension bytes of a length whose token field is lz4LongLength. It returns the
// length and the position after those bytes.
func lz4Length(block []byte, pos int) (length, next int) {
	length = lz4LongLength
	for ; pos < len(block); pos++ {
		length += int(block[pos])
		if block[pos] != 255 {
			break
		}
	}
	return length, pos + 1
}
