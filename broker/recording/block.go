package recording

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/pawlbroker/pawl/storage/codec"
)

// In a file items stand in blocks, so that a file that ends anywhere is good up to its
// last whole block:
//
//	length (4 bytes, big endian) | CRC-32C of what follows the head (4) | CRC-32C of these 8 bytes (4)
//	items, compressed
//
// The head has a checksum of its own so that a length that has changed is not taken for
// the end of the file.
const (
	blockHead = 12
	maxBlock  = 1 << 30 // bytes of items that are believed
)

// Suffix is how the names of such files end.
const Suffix = ".recording"

// ErrDamaged says that a recording is not as it was written.
var ErrDamaged = errors.New("corrupt recording")

// errTorn says that a recording ends within a block, as that of a process that was
// killed may.
var errTorn = errors.New("torn block")

// AppendBlock adds a block of whole items to b.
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

// blocks takes a file apart.
type blocks struct {
	r   io.Reader
	pos int64 // of the block that was read last
	end int64 // of that block
}

// next returns the items of the next block, io.EOF after the last, or errTorn.
func (f *blocks) next() ([]byte, error) {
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
