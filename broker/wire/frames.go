package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
)

var (
	// ErrNotKafka means that the peer speaks a protocol other than Kafka's.
	ErrNotKafka = errors.New("not the Kafka protocol")
	// ErrFrameSize means that a frame's length is negative, too short for a request header
	// or above the limit.
	ErrFrameSize = errors.New("invalid frame size")
)

// PrefixSize is the size in bytes of a frame's length prefix.
const PrefixSize = 4

// minRequestBytes is the shortest request header: key, version, correlation id.
const minRequestBytes = 8 // bytes

// httpMethods holds the possible first four bytes of an HTTP request.
var httpMethods = [...]string{"GET ", "HEAD", "POST", "PUT ", "DELE", "OPTI", "PATC", "CONN", "TRAC", "PRI "}

// CheckProtocol inspects the first PrefixSize bytes of a connection. If they are TLS, HTTP or PROXY, it
// returns an ErrNotKafka that names the protocol. Each would otherwise look like a frame
// of hundreds of megabytes.
func CheckProtocol(prefix []byte) error {
	// A TLS record starts with its content type, 0x16 for a handshake, and the major version 3.
	if prefix[0] == 0x16 && prefix[1] == 0x03 {
		return fmt.Errorf("%w: a TLS handshake on a plaintext listener", ErrNotKafka)
	}
	if start := string(prefix[:PrefixSize]); start == "PROX" || start == "\r\n\r\n" { // versions 1 and 2
		return fmt.Errorf("%w: a PROXY protocol header from an address that is not in this listener's pawl.proxy.protocol.sources", ErrNotKafka)
	}
	for _, m := range httpMethods {
		if string(prefix[:PrefixSize]) == m {
			return fmt.Errorf("%w: an HTTP request", ErrNotKafka)
		}
	}
	return nil
}

// FrameSize decodes a length prefix. It returns ErrFrameSize if the length exceeds maxBytes, so
// that a peer cannot force a large allocation.
func FrameSize(prefix []byte, maxBytes int) (int, error) {
	return frameSize(prefix, minRequestBytes, maxBytes)
}

func frameSize(prefix []byte, minBytes, maxBytes int) (int, error) {
	size := int32(binary.BigEndian.Uint32(prefix))
	if int64(size) < int64(minBytes) || int64(size) > int64(maxBytes) {
		return 0, fmt.Errorf("%w: %d, must be from %d to %d", ErrFrameSize, size, minBytes, maxBytes)
	}
	return int(size), nil
}
