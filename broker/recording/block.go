package recording

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/pawlbroker/pawl/storage/codec"
)

// A file stores its items in blocks, so that a truncated file is readable up to its last
// complete block:
//
//	length (4 bytes, big endian) | CRC-32C of what follows the head (4) | CRC-32C of these 8 bytes (4)
//	items, compressed
//
// The head has its own checksum, so that a corrupt length is not mistaken for a torn
// final block.
const (
	blockHead = 12
	maxBlock  = 1 << 30 // limit on the decompressed size of a block
)

// Suffix is the file name extension of recordings.
const Suffix = ".recording"

// ErrDamaged means that a recording fails its checksums.
var ErrDamaged = errors.New("corrupt recording")

// errTorn means that a recording ends inside a block, as it may if the process was killed.
var errTorn = errors.New("torn block")

// AppendBlock appends a block to b. items must consist of whole items.
func AppendBlock(b, items []byte) []byte {
	at := len(b)
	b = append(b, make([]byte, blockHead)...)
	b, _ = codec.Compress(codec.Snappy, b, items)
	head, body := b[at:at+blockHead], b[at+blockHead:]
	binary.BigEndian.PutUint32(head, uint32(len(body)))
	binary.BigEndian.PutUint32(head[4:], crc32.Checksum(body, castagnoli))
	binary.BigEndian.PutUint32(head[8:], crc32.Checksum(head[:8], castagnoli))
	return b
}

// blockReader reads the blocks of a file.
type blockReader struct {
	r   io.Reader
	pos int64 // start of the last block read
	end int64 // end of that block
}

// next returns the items of the next block, io.EOF after the last, or errTorn.
func (f *blockReader) next() ([]byte, error) {
	f.pos = f.end
	var head [blockHead]byte
	switch _, err := io.ReadFull(f.r, head[:]); {
	case errors.Is(err, io.ErrUnexpectedEOF):
		return nil, errTorn
	case err != nil:
		return nil, err
	case crc32.Checksum(head[:8], castagnoli) != binary.BigEndian.Uint32(head[8:]):
		return nil, fmt.Errorf("%w: header checksum mismatch in the block at byte %d", ErrDamaged, f.pos)
	}
	size := int64(binary.BigEndian.Uint32(head[:]))
	body, err := io.ReadAll(io.LimitReader(f.r, size))
	switch {
	case err != nil:
		return nil, err
	case int64(len(body)) < size:
		return nil, errTorn
	case crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(head[4:]):
		return nil, fmt.Errorf("%w: checksum mismatch in the block at byte %d", ErrDamaged, f.pos)
	}
	f.end += blockHead + size
	return codec.Decompress(codec.Snappy, body, maxBlock)
}
