// Package backend implements objstore.Store for S3 and for a directory.
package backend

import (
	"context"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// Client gives access to the store at one URL.
type Client struct {
	dir     string
	cursors dirCursors
	s3      *s3Client // nil for a directory
}

// Open returns a client of the store at a URL. It makes no request, so it succeeds during an outage. The bucket or
// the directory must exist: creating a directory would hide a file system that is not mounted.
func Open(u objstore.URL) (*Client, error) {
	if u.Dir != "" {
		return &Client{dir: u.Dir}, nil
	}
	s3, err := newS3Client(u)
	if err != nil {
		return nil, err
	}
	return &Client{s3: s3}, nil
}

// Store returns the store. Once ctx ends, its requests fail with objstore.ErrUnavailable, and its idle connections close.
func (c *Client) Store(ctx context.Context) objstore.Store {
	context.AfterFunc(ctx, c.CloseIdleConnections)
	return c.WithContext(ctx)
}

// WithContext is like Store, but leaves the connections open for later requests. The caller must close them.
func (c *Client) WithContext(ctx context.Context) objstore.Store {
	if c.s3 == nil {
		return dirStore{ctx: ctx, root: c.dir, cursors: &c.cursors}
	}
	return s3Store{ctx: ctx, s3Client: c.s3}
}

// CloseIdleConnections closes the connections that no request is using.
func (c *Client) CloseIdleConnections() {
	if c.s3 != nil {
		c.s3.transport.CloseIdleConnections()
	}
}
