package workloads

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// Each record that a workload writes is identified by a unique number, a history.Value. The payload is the
// encoding of that number, and is sent as the Kafka record's value. Its layout, big endian:
//
//	| number uint64 | crc32 IEEE uint32 of the number and the padding | padding |
//
// The padding is pseudo-random and depends only on the number. With the CRC, a reader can detect a
// payload whose bytes were changed, truncated or reordered, without knowing what was sent.
const (
	valueOffset   = 0
	crcOffset     = 8
	paddingOffset = 12
)

// MinPayload is the minimum size of a payload in bytes.
const MinPayload = paddingOffset

// ErrPayload means that no workload client can have written a record's bytes.
var ErrPayload = errors.New("not a workload's record")

// AppendPayload appends the payload of v to dst: size bytes, or MinPayload if that is more.
func AppendPayload(dst []byte, v history.Value, size int) []byte {
	start := len(dst)
	dst = binary.BigEndian.AppendUint64(dst, uint64(v))
	dst = append(dst, 0, 0, 0, 0) // the CRC, which is set last
	for x := xorshift(uint64(v)); len(dst) < start+size; x = xorshift(x) {
		var word [8]byte
		binary.BigEndian.PutUint64(word[:], x)
		dst = append(dst, word[:min(8, start+size-len(dst))]...)
	}
	b := dst[start:]
	binary.BigEndian.PutUint32(b[crcOffset:], payloadCRC(b))
	return dst
}

// ParsePayload is the inverse of AppendPayload. It returns ErrPayload if b is corrupt.
func ParsePayload(b []byte) (history.Value, error) {
	if len(b) < MinPayload {
		return 0, fmt.Errorf("%w: %d bytes, want at least %d", ErrPayload, len(b), MinPayload)
	}
	if got, want := payloadCRC(b), binary.BigEndian.Uint32(b[crcOffset:]); got != want {
		return 0, fmt.Errorf("%w: crc %#08x, payload says %#08x", ErrPayload, got, want)
	}
	return history.Value(binary.BigEndian.Uint64(b[valueOffset:])), nil
}

func payloadCRC(b []byte) uint32 {
	c := crc32.ChecksumIEEE(b[valueOffset:crcOffset])
	return crc32.Update(c, crc32.IEEETable, b[paddingOffset:])
}

// xorshift is one step of the xorshift* generator. The added constant avoids its fixed point at zero.
func xorshift(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x ^= x >> 12
	x ^= x << 25
	x ^= x >> 27
	return x * 0x2545f4914f6cdd1d
}

// RecordKey returns the key of the record that v identifies. It is "c" followed by the high bits of v,
// which identify the client that made v.
func RecordKey(v history.Value) []byte {
	return strconv.AppendUint([]byte("c"), uint64(v)>>clientShift, 10)
}

// clientShift is the bit position at which a history.Value holds its client's number plus one.
const clientShift = 40

// MakeValue is the n-th value of a client, n counted from 0: unique in a run of
// up to 2^24 clients and 2^40 values each, and never 0.
func MakeValue(client history.Client, n uint64) history.Value {
	return history.Value(uint64(client+1)<<clientShift | n)
}

// FormatToken encodes a token, the unique value that identifies an offset commit, as commit metadata.
func FormatToken(t history.Value) string { return "token " + strconv.FormatUint(uint64(t), 16) }

// ParseToken is FormatToken's inverse. An empty string is token 0.
func ParseToken(s string) (history.Value, error) {
	if s == "" {
		return 0, nil
	}
	var t uint64
	if n, err := fmt.Sscanf(s, "token %x", &t); err != nil || n != 1 || FormatToken(history.Value(t)) != s {
		return 0, fmt.Errorf("%w: commit metadata %q", ErrPayload, s)
	}
	return history.Value(t), nil
}
