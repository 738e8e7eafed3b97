// Package transfer has the parts of an upload or a download that the real stores share.
package transfer

import (
	"crypto/md5"
	"fmt"
	"io"
	"io/fs"
	"sync"
)

// Body reads the body of a Put, and keeps its error apart from those of the store. An HTTP transport may call
// Read from another goroutine, even after the request has failed.
type Body struct {
	mu        sync.Mutex
	section   *io.SectionReader // nil after Finish
	remaining int64
	err       error
}

// NewBody returns a reader of the first size bytes of body.
func NewBody(body io.ReaderAt, size int64) *Body {
	return &Body{section: io.NewSectionReader(body, 0, size), remaining: size}
}

// Read implements io.Reader.
func (r *Body) Read(p []byte) (int, error) {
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

// Seek implements io.Seeker.
func (r *Body) Seek(offset int64, whence int) (int64, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.section == nil {
		return 0, fs.ErrClosed
	}
	position, err := r.section.Seek(offset, whence)
	if err == nil {
		r.remaining = r.section.Size() - position
	}
	return position, err
}

// Finish ends the use of the body, and returns the error that reading it has met.
func (r *Body) Finish(key string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.section = nil
	if r.err != nil {
		return fmt.Errorf("put %s: read the data to upload: %w", key, r.err)
	}
	return nil
}

// MD5 returns the checksum of the body of a Put.
func MD5(key string, body io.ReaderAt, size int64) ([]byte, error) {
	hash, reader := md5.New(), NewBody(body, size)
	io.CopyBuffer(hash, reader, make([]byte, min(size+1, 256<<10))) // only the reader can fail
	return hash.Sum(nil), reader.Finish(key)
}
