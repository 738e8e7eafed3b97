package cleanup

import (
	"hash/crc32"
	"math"

	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum returns the CRC that a batch would have without compression. It identifies
// the batch in any codec.
func Checksum(b record.Batch) uint32 {
	sum := b.CRC()
	if b.Codec() == codec.None {
		return sum
	}
	header := [record.HeaderSize - record.FrameSize]byte(b[record.FrameSize:])
	const codecMask = 0b111
	header[1] &^= codecMask // in the low byte of the attributes
	// A batch that cannot be decompressed keeps its own CRC, and so equals only itself.
	_ = codec.WithPayload(b, math.MaxInt32, func(payload []byte) error {
		sum = crc32.Update(crc32.Checksum(header[:], castagnoli), castagnoli, payload)
		return nil
	})
	return sum
}
