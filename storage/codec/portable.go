package codec

// This file checks that compressed data is portable: that the Java consumer and librdkafka can both read
// it. A produced batch that they cannot read would block them at its offset.

import (
	"bytes"
	"encoding/binary"
	"io"

	"github.com/klauspost/compress/gzip"
)

// decompressPortable is decompress followed by checkPortable.
func decompressPortable(id int8, dst, src []byte, maxBytes int) ([]byte, error) {
	if id == LZ4 {
		if out, ok := decompressCommonLZ4(dst, src, maxBytes); ok {
			return out, nil
		}
	}
	out, err := decompress(id, dst, src, maxBytes)
	if err != nil {
		return nil, err
	}
	return out, checkPortable(id, src, len(out))
}

// checkPortable returns ErrCorrupt if the Java consumer or librdkafka cannot decompress
// src. The caller has already decompressed src to size bytes. Pawl's decoders are more
// lenient than the clients', and must stay so to read batches that are already stored.
func checkPortable(id int8, src []byte, size int) error {
	var violation string
	switch id {
	case Gzip:
		violation = gzipViolation(src)
	case Snappy:
		violation = snappyViolation(src)
	case LZ4:
		violation = lz4Violation(src, size)
	}
	if violation != "" {
		return corruptError(id, violation+", which some Kafka consumers cannot read")
	}
	return nil
}

// maxEmptyGzipMembers bounds a run of members without data. Java's decoder recurses
// for each of them, so a long run overflows its stack.
const maxEmptyGzipMembers = 100

// gzipViolation describes why some client cannot read src, or returns "".
func gzipViolation(src []byte) string {
	// Every member starts with these bytes, so the count is an upper bound on the members.
	if bytes.Count(src, []byte("\x1f\x8b\x08")) <= maxEmptyGzipMembers {
		return ""
	}
	r := gzipReaders.Get().(*pooledReader[gzip.Reader])
	defer gzipReaders.Put(r)
	defer r.src.Reset(nil)
	r.src.Reset(src)
	// Decode one member at a time, and count the consecutive empty ones.
	empty := 0
	for {
		if err := r.dec.Reset(&r.src); err != nil {
			break
		}
		r.dec.Multistream(false)
		if n, _ := r.dec.WriteTo(io.Discard); n > 0 {
			empty = 0
			continue
		}
		empty++
		if empty > maxEmptyGzipMembers {
			return "a long run of empty members"
		}
	}
	return ""
}

// snappyViolation describes why some client cannot read src, or returns "". src must have been
// decompressed successfully, so its framing is valid.
func snappyViolation(src []byte) string {
	// src is one raw block, or has the Java client's xerial framing: a header, and then blocks that each
	// start with their length in four bytes. The header may recur between blocks.
	if !isXerial(src) {
		return snappyBlockViolation(src)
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
		if violation := snappyBlockViolation(src[4:end]); violation != "" {
			return violation
		}
		src = src[end:]
	}
	return ""
}

// snappyBlockViolation describes why a standard snappy decoder would reject block, or returns "". Pawl
// decodes with S2, a superset of snappy, so this mainly looks for S2's repeat extension: a short copy with
// offset 0, which reuses the previous offset.
//
// A block is its decompressed length as a varint, followed by elements. Each is a literal or a copy, and
// starts with a tag byte.
func snappyBlockViolation(block []byte) string {
	_, pos := binary.Uvarint(block)
	if pos > binary.MaxVarintLen32 {
		return "a length of more than five bytes"
	}
	for pos < len(block)-1 {
		tag := int(block[pos])
		// A two-byte copy has 01 in the tag's low bits. Its offset is the tag's top three bits and the next byte.
		const kindAndOffsetBits, copyWithZeroOffset = 0b111_000_11, 0b01
		kindAndOffset := tag&kindAndOffsetBits | int(block[pos+1])<<8
		if kindAndOffset == copyWithZeroOffset {
			return "an S2 repeat"
		}
		if size := snappyElementBytes[tag]; size > 0 {
			pos += int(size)
			continue
		}
		// A long literal: the values 60 to 63 in the tag's upper six bits mean that 1 to 4 bytes follow,
		// which hold the length minus one.
		var length [4]byte
		width := copy(length[:tag>>2-59], block[pos+1:])
		pos += 1 + width + int(binary.LittleEndian.Uint32(length[:])) + 1
	}
	return ""
}

// snappyElementBytes is the size of an element by its tag, or 0 for a literal whose length follows the tag.
// A tag's low two bits are 1, 2 or 3 for a copy of 2, 3 or 5 bytes, and 0 for a literal. The other bits of
// a short literal's tag hold its length minus one.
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
