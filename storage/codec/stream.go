package codec

import (
	"bytes"
	"errors"
	"io"

	"github.com/pawlbroker/pawl/internal/assert"
)

// Encoders and decoders are large, so they are pooled. None starts a goroutine. Reset
// makes a decoder reusable even after malformed input.

// A pooledReader pairs a decoder with its source.
type pooledReader[D any] struct {
	src bytes.Reader
	dec D
}

// A sliceWriter is an io.Writer that appends to a slice.
type sliceWriter struct{ p []byte }

func (s *sliceWriter) Write(p []byte) (int, error) {
	s.p = append(s.p, p...)
	return len(p), nil
}

// A pooledWriter pairs an encoder with its output.
type pooledWriter[E any] struct {
	dst sliceWriter
	enc E
}

// finish returns the output and drops the writer's reference to it. errs must all be nil:
// an encoder fails only if its destination does, and a sliceWriter cannot.
func (w *pooledWriter[E]) finish(errs ...error) []byte {
	mustSucceed(errors.Join(errs...))
	p := w.dst.p
	w.dst.p = nil
	return p
}

func mustSucceed(err error) {
	assert.That(err == nil, "codec: in-memory encoder failed or has an invalid option")
}

const (
	minBufferBytes  = 512 // smallest size to which a buffer grows
	maxInitialRatio = 64  // limits the initial buffer, relative to the input size
)

// initialSize returns the size of the first output buffer for srcBytes of input that
// declare a decompressed size of declared bytes. It is capped, so that a false declaration
// cannot force a large allocation.
func initialSize(declared uint64, srcBytes, maxBytes int) int {
	limit := min(maxBytes, minBufferBytes+maxInitialRatio*srcBytes)
	if declared > uint64(limit) {
		return limit
	}
	return int(declared)
}

// readAll reads r to EOF into dst. It starts with a capacity of at least initial and grows
// the buffer as needed. It returns ErrTooLarge if r has more than maxBytes.
func readAll(r io.Reader, dst []byte, initial, maxBytes int) ([]byte, error) {
	if cap(dst) < initial {
		dst = make([]byte, 0, initial)
	}
	for {
		if len(dst) == cap(dst) {
			if len(dst) >= maxBytes {
				return dst, expectEOF(r, maxBytes)
			}
			grown := make([]byte, len(dst), min(max(2*len(dst), minBufferBytes), maxBytes))
			copy(grown, dst)
			dst = grown
		}
		n, err := r.Read(dst[len(dst):cap(dst)])
		dst = dst[:len(dst)+n]
		if err == io.EOF {
			return dst, nil
		}
		if err != nil {
			return nil, err
		}
	}
}

// expectEOF is called once maxBytes have been read. It returns ErrTooLarge if r has any more.
func expectEOF(r io.Reader, maxBytes int) error {
	var one [1]byte
	for {
		n, err := r.Read(one[:])
		switch {
		case n > 0:
			return tooLargeError(maxBytes)
		case err == io.EOF:
			return nil
		case err != nil:
			return err
		}
	}
}
