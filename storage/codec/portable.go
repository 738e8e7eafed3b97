package codec

import (
	"bytes"
	"encoding/binary"
	"io"

	"github.com/klauspost/compress/gzip"
)

// checkPortable returns ErrCorrupt if the Java consumer cannot decompress src, which
// pawl's decoders have turned into size bytes. They accept more than Java's do, and
// must continue to, because stored batches may rely on it.
func checkPortable(id int8, src []byte, size int) error {
	var flaw string
	switch id {
	case Gzip:
		flaw = gzipFlaw(src)
	case Snappy:
		flaw = snappyFlaw(src)
	case LZ4:
		flaw = lz4Flaw(src, size)
	}
	if flaw != "" {
		return corrupt(id, flaw+", which the Java consumer cannot read")
	}
	return nil
}

// maxEmptyGzipMembers bounds a run of members without data. Java's decoder recurses
// for each of them, so a long run overflows its stack.
const maxEmptyGzipMembers = 100

func gzipFlaw(src []byte) string {
	if bytes.Count(src, []byte("\x1f\x8b\x08")) <= maxEmptyGzipMembers {
		return ""
	}
	r := gzipReaders.Get().(*reader[gzip.Reader])
	defer gzipReaders.Put(r)
	defer r.src.Reset(nil)
	r.src.Reset(src)
	for empty := 0; r.dec.Reset(&r.src) == nil; {
		r.dec.Multistream(false)
		if n, _ := r.dec.WriteTo(io.Discard); n > 0 {
			empty = 0
		} else if empty++; empty > maxEmptyGzipMembers {
			return "a long run of empty members"
		}
	}
	return ""
}

func snappyFlaw(src []byte) string {
	if !isXerial(src) {
		return snappyBlockFlaw(src)
	}
	for src = src[xerialHeaderBytes:]; len(src) > 0; {
		if isXerial(src) {
			if int32(binary.BigEndian.Uint32(src[len(xerialMagic):])) < 1 {
				return "a repeated header with a version below 1"
			}
			src = src[xerialHeaderBytes:]
			continue
		}
		end := 4 + int(binary.BigEndian.Uint32(src))
		if flaw := snappyBlockFlaw(src[4:end]); flaw != "" {
			return flaw
		}
		src = src[end:]
	}
	return ""
}

// snappyBlockFlaw looks for S2's extension to snappy: a short copy with offset 0,
// which repeats the previous offset.
func snappyBlockFlaw(block []byte) string {
	_, at := binary.Uvarint(block)
	if at > binary.MaxVarintLen32 {
		return "a length of more than five bytes"
	}
	for at < len(block)-1 {
		tag := int(block[at])
		if tag&0xe3|int(block[at+1])<<8 == 1 {
			return "an S2 repeat"
		}
		if size := snappyElementBytes[tag]; size > 0 {
			at += int(size)
			continue
		}
		var length [4]byte
		width := copy(length[:tag>>2-59], block[at+1:])
		at += 1 + width + int(binary.LittleEndian.Uint32(length[:])) + 1
	}
	return ""
}

// snappyElementBytes is the size of an element by its tag, or 0 for a literal whose
// length follows the tag.
var snappyElementBytes = func() (sizes [256]uint8) {
	for tag := range sizes {
		if kind := tag & 3; kind > 0 {
			sizes[tag] = [...]uint8{1: 2, 2: 3, 3: 5}[kind]
		} else if tag>>2 < 60 {
			sizes[tag] = uint8(tag>>2) + 2
		}
	}
	return sizes
}()

// lz4Flaw checks the first frame, which is the only one that Java reads.
func lz4Flaw(src []byte, size int) string {
	flags, descriptor := src[4], src[5]
	switch {
	case flags&lz4IndependentBit == 0:
		return "linked blocks"
	case flags&0xc3 != lz4Version || descriptor&0xcf != 0x40:
		return "a dictionary, a reserved bit or an unknown version in the frame header"
	}
	maxBlockBytes := 1 << (8 + 2*(descriptor>>4))
	at := lz4HeaderBytes + 8*bit(flags, lz4SizeBit)
	for at <= len(src)-4 {
		header := binary.LittleEndian.Uint32(src[at:])
		n := int(header &^ lz4StoredBit)
		if at += 4; n == 0 {
			if size != 0 {
				return "data after the first end mark"
			}
			at += 4 * bit(flags, lz4ContentChecksumBit)
			if at <= len(src) {
				return ""
			}
		}
		if n == 0 || n > len(src)-at {
			break
		}
		decoded := n
		if header&lz4StoredBit == 0 {
			decoded = lz4BlockSize(src[at:at+n], maxBlockBytes)
		}
		if decoded <= 0 || n > maxBlockBytes {
			return "a block that is empty or too large, refers to another or does not end in five literals"
		}
		at, size = at+n+4*bit(flags, lz4BlockChecksumBit), size-decoded
	}
	return "a truncated frame"
}

func bit(flags, mask byte) int { return int(min(flags&mask, 1)) }

// lz4BlockSize returns the decompressed size of a block, or -1 if it is not
// independent or breaks the reference decoder's rules for the end of a block.
func lz4BlockSize(block []byte, maxBytes int) (size int) {
	const (
		minMatch     = 4
		lastLiterals = 5
		lastMatch    = 12 // no match starts closer to the end of the output
	)
	for at := 0; at < len(block); {
		literals, match := int(block[at]>>4), int(block[at]&15)
		if at++; literals == 15 {
			literals, at = lz4Length(block, at)
		}
		if at, size = at+literals, size+literals; at == len(block) && size <= maxBytes {
			return size
		}
		if at += 2; at+1+lastLiterals > len(block) || size > maxBytes-lastMatch {
			break
		}
		if offset := int(binary.LittleEndian.Uint16(block[at-2:])); offset == 0 || offset > size {
			break
		}
		if match == 15 {
			if match, at = lz4Length(block, at); at+lastLiterals > len(block) {
				break
			}
		}
		if size += minMatch + match; size > maxBytes-lastLiterals {
			break
		}
	}
	return -1
}

// lz4Length reads the bytes that continue a length of 15.
func lz4Length(block []byte, at int) (length, next int) {
	for length = 15; at < len(block); at++ {
		if length += int(block[at]); block[at] != 255 {
			break
		}
	}
	return length, at + 1
}
