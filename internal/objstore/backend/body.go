package backend

import (
	"fmt"
	"io"
	"io/fs"
	"sync"
)

// bodyReader reads the body of a Put, and keeps its error apart from those of the store. An HTTP transport may call
// Read from another goroutine, even after the request has failed.
type bodyReader struct {
	mu        sync.Mutex
	section   *io.SectionReader // nil after finish
	remaining int64
	err       error
}

func newBodyReader(body io.ReaderAt, size int64) *bodyReader {
	return &bodyReader{section: io.NewSectionReader(body, 0, size), remaining: size}
}

func (r *bodyReader) Read(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.section == nil {
		return 0, fs.ErrClosed
	}
	n, err := r.section.Read(p)
	r.remaining -= int64(n)
	if err == io.EOF && r.remaining > 0 {
		err = io.ErrUnexpectedEOF
	}
	if err != nil && err != io.EOF {
		r.err = err
	}
	return n, err
}

// finish ends the use of the body, and returns the error that reading it has met.
func (r *bodyReader) finish(key string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.section = nil
	if r.err != nil {
		return fmt.Errorf("put %s: read the data to upload: %w", key, r.err)
	}
	return nil
}
