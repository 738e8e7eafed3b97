package remotelog

import (
	"hash/crc32"

	"github.com/pawlbroker/pawl/storage/record"
)

// minCombinedBytes is the batch size from which combining checksums is cheaper than reading the batch again.
const minCombinedBytes = 32 << 10

// extendChecksum is crc32.Update for a batch whose own CRC has been verified. A CRC is linear, so that of a concatenation
// is crc(a)·x^(8·len(b)) + crc(b).
func extendChecksum(crc uint32, b record.Batch) uint32 {
	if len(b) < minCombinedBytes {
		return crc32.Update(crc, castagnoli, b)
	}
	crc = crc32.Update(crc, castagnoli, b[:record.FrameSize])
	power := uint32(1) << (31 - 8) // x^8
	for n := len(b) - record.FrameSize; n > 0; n >>= 1 {
		if n&1 == 1 {
			crc = multiply(crc, power)
		}
		power = multiply(power, power)
	}
	return crc ^ b.CRC()
}

// multiply multiplies two polynomials modulo that of CRC-32C. The highest bit is the coefficient of x^0.
func multiply(a, b uint32) (product uint32) {
	for ; a != 0; a <<= 1 {
		product ^= b * (a >> 31)
		b = b>>1 ^ crc32.Castagnoli*(b&1)
	}
	return product
}
