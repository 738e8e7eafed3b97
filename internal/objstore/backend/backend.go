// Package backend implements objstore.Store for S3 and for a directory.
package backend

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// Client gives access to the store at one URL.
type Client struct {
	url objstore.URL
}

// Open returns a client of the store at a URL. It makes no request, so it succeeds during an outage. The bucket or the directory
// must exist: creating a directory would hide a file system that is not mounted.
func Open(u objstore.URL) (*Client, error) {
	if u.Dir != "" {
		return &Client{url: u}, nil
	}
	return nil, errors.New("this build has no S3 client")
}

// Store returns the store. Once ctx ends, its requests fail with objstore.ErrUnavailable.
func (c *Client) Store(ctx context.Context) objstore.Store {
	return dirStore{ctx: ctx, root: c.url.Dir}
}

// bodyReader reads the body of a Put, and keeps its error apart from those of the store.
type bodyReader struct {
	*io.SectionReader
	remaining int64
	err       error
}

func newBodyReader(body io.ReaderAt, size int64) *bodyReader {
	return &bodyReader{SectionReader: io.NewSectionReader(body, 0, size), remaining: size}
}

func (r *bodyReader) Read(p []byte) (int, error) {
	n, err := r.SectionReader.Read(p)
	r.remaining -= int64(n)
	if err == io.EOF && r.remaining > 0 {
		err = io.ErrUnexpectedEOF
	}
	if err != nil && err != io.EOF {
		r.err = fmt.Errorf("read the data to upload: %w", err)
	}
	return n, err
}
