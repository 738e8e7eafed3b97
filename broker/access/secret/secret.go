// Package secret frames credentials so that they can be erased from any bytes that contain
// them, such as Raft messages, without decoding the layers in between.
//
// A frame is an 8-byte marker, a length byte, the secret, and the secret's CRC-32 (IEEE,
// little-endian). Data followed by its own CRC contributes a constant to the CRC of what
// surrounds it, so the checksum of a snapshot neither reveals the secrets in it nor changes
// when they are erased.
package secret

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/pawlbroker/pawl/internal/assert"
)

// MaxBytes is the length of the longest secret.
const MaxBytes = 255

const (
	marker        = "\xffsecret\xfe" // not UTF-8, so no name contains it by accident
	headerBytes   = len(marker) + 1
	maxFrameBytes = headerBytes + MaxBytes + crc32.Size
)

// Append adds the frame of a secret to b.
func Append(b, secret []byte) []byte {
	assert.That(len(secret) <= MaxBytes, "secret: too long")
	b = append(b, marker...)
	b = append(b, byte(len(secret)))
	b = append(b, secret...)
	return binary.LittleEndian.AppendUint32(b, crc32.ChecksumIEEE(secret))
}

// Cut reads the frame at the start of b. The results share b's bytes.
func Cut(b []byte) (secret, rest []byte, ok bool) {
	if len(b) < headerBytes || string(b[:len(marker)]) != marker {
		return nil, nil, false
	}
	end := headerBytes + int(b[len(marker)])
	if len(b) < end+crc32.Size || binary.LittleEndian.Uint32(b[end:]) != crc32.ChecksumIEEE(b[headerBytes:end]) {
		return nil, nil, false
	}
	return b[headerBytes:end], b[end+crc32.Size:], true
}

// Redact returns b with zeros in place of every secret. It copies b if there is one. Frames
// may overlap, so that a forged frame cannot hide a real one.
func Redact(b []byte) []byte {
	var redacted []byte
	for pos := 0; ; pos++ {
		i := bytes.Index(b[pos:], []byte(marker))
		if i < 0 {
			break
		}
		pos += i
		if secret, _, ok := Cut(b[pos:]); ok {
			if redacted == nil {
				redacted = bytes.Clone(b)
			}
			copy(redacted[pos:], Append(nil, make([]byte, len(secret))))
		}
	}
	if redacted == nil {
		return b
	}
	return redacted
}

// NextBoundary returns the first position, from end on, at which b can be split without
// splitting a frame.
func NextBoundary(b []byte, end int) int {
	// Try every position from which a frame of the maximum size could reach end. A frame that does moves
	// end past it, which extends the search.
	for pos := max(end-maxFrameBytes, 0); pos < end; pos++ {
		if _, rest, ok := Cut(b[pos:]); ok {
			end = max(end, len(b)-len(rest))
		}
	}
	return end
}
