package recording

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/pawlbroker/pawl/storage/codec"
)

// A recording is a sequence of items, such as a node's events and outputs. Its file stores them in blocks, so that a
// truncated file is readable up to its last complete block:
//
//	length (4 bytes, big endian) | CRC-32C of the body (4) | CRC-32C of these 8 bytes (4)
//	body: the items, compressed
//
// The header has its own checksum, so that a corrupt length is not mistaken for a torn
// final block.
const (
	blockHeaderBytes = 12
	maxBlockBytes    = 1 << 30 // limit on the decompressed size of a block
)

// Suffix is the file name extension of recordings.
const Suffix = ".recording"

// ErrCorrupt means that a recording fails its checksums.
var ErrCorrupt = errors.New("corrupt recording")

// errTorn means that a recording ends inside a block, as it may if the process was killed.
var errTorn = errors.New("torn block")

// AppendBlock appends a block to b. items must consist of whole items.
func AppendBlock(b, items []byte) []byte {
	offset := len(b)
	b = append(b, make([]byte, blockHeaderBytes)...)
	b, _ = codec.Compress(codec.Snappy, b, items)
	header, body := b[offset:offset+blockHeaderBytes], b[offset+blockHeaderBytes:]
	binary.BigEndian.PutUint32(header, uint32(len(body)))
	binary.BigEndian.PutUint32(header[4:], crc32.Checksum(body, castagnoli))
	binary.BigEndian.PutUint32(header[8:], crc32.Checksum(header[:8], castagnoli))
	return b
}

// blockReader reads the blocks of a file.
type blockReader struct {
	r   io.Reader
	pos int64 // start of the last block read
	end int64 // end of that block
}

// next returns the items of the next block, io.EOF after the last, or errTorn.
func (br *blockReader) next() ([]byte, error) {
	br.pos = br.end
	var header [blockHeaderBytes]byte
	_, err := io.ReadFull(br.r, header[:])
	switch {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return nil, errTorn
	case err != nil:
		return nil, err
	case crc32.Checksum(header[:8], castagnoli) != binary.BigEndian.Uint32(header[8:]):
		return nil, fmt.Errorf("%w: header checksum mismatch in the block at byte %d", ErrCorrupt, br.pos)
	}
	size := int64(binary.BigEndian.Uint32(header[:]))
	body, err := io.ReadAll(io.LimitReader(br.r, size))
	switch {
	case err != nil:
		return nil, err
	case int64(len(body)) < size:
		return nil, errTorn
	case crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(header[4:]):
		return nil, fmt.Errorf("%w: checksum mismatch in the block at byte %d", ErrCorrupt, br.pos)
	}
	br.end += blockHeaderBytes + size
	return codec.Decompress(codec.Snappy, body, maxBlockBytes)
}
