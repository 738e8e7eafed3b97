package record

// Records encode every length and delta as a zig-zag varint. A decoder returns the number of bytes
// consumed, or 0 if the input is truncated or the value overflows its type. Like Kafka, the
// decoders accept encodings that are longer than necessary.

// Varint reads an int32 from the front of p.
func Varint(p []byte) (v int32, n int) { return unzigzag32(uvarint(p)) }

// Varlong reads an int64 from the front of p.
func Varlong(p []byte) (v int64, n int) { return unzigzag64(uvarint(p)) }

// unzigzag32 undoes the zig-zag encoding of u, a varint of n bytes, and passes n through. It returns 0 for n
// if the value or its encoding is too long for 32 bits.
func unzigzag32(u uint64, n int) (int32, int) {
	if u >= 1<<32 || n > maxVarintBytes {
		return 0, 0
	}
	return int32(uint32(u)>>1) ^ -int32(u&1), n
}

func unzigzag64(u uint64, n int) (int64, int) { return int64(u>>1) ^ -int64(u&1), n }

// uvarint reads a varint without undoing the zig-zag encoding.
func uvarint(p []byte) (u uint64, n int) {
	if u, n = oneByteUvarint(p); n == 0 {
		return longUvarint(p)
	}
	return u, n
}

// oneByteUvarint is the fast path of uvarint, small enough to be inlined. It returns 0 for n unless p starts with
// a varint of one byte. The record decoder calls it directly, which makes a record a third cheaper.
func oneByteUvarint(p []byte) (u uint64, n int) {
	if len(p) > 0 && p[0] < 0x80 {
		return uint64(p[0]), 1
	}
	return 0, 0
}

const (
	maxVarintBytes  = 5  // of 32 bits
	maxVarlongBytes = 10 // of 64 bits
)

//go:noinline
func longUvarint(p []byte) (u uint64, n int) {
	// This is called only after oneByteUvarint has failed, so the first byte has its continuation bit.
	if len(p) > 1 && p[1] < 0x80 {
		return uint64(p[0]&0x7f) | uint64(p[1])<<7, 2
	}
	for i, c := range p[:min(len(p), maxVarlongBytes)] {
		u |= uint64(c&0x7f) << (7 * i)
		if c < 0x80 {
			// Nine bytes hold 63 bits, so the tenth may add only one.
			if i == maxVarlongBytes-1 && c > 1 {
				return 0, 0
			}
			return u, i + 1
		}
	}
	return 0, 0
}

// AppendVarint appends the shortest encoding of v, which Varlong reads too.
func AppendVarint(dst []byte, v int32) []byte { return AppendVarlong(dst, int64(v)) }

// AppendVarlong appends the shortest encoding of v.
func AppendVarlong(dst []byte, v int64) []byte {
	u := uint64(v)<<1 ^ uint64(v>>63)
	for u >= 0x80 {
		dst = append(dst, byte(u)|0x80)
		u >>= 7
	}
	return append(dst, byte(u))
}

// VarintSize returns the number of bytes that AppendVarlong appends for v.
func VarintSize(v int64) int {
	n := 1
	for u := uint64(v)<<1 ^ uint64(v>>63); u >= 0x80; u >>= 7 {
		n++
	}
	return n
}
