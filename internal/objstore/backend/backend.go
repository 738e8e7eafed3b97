// Package backend opens the store at a URL, and implements objstore.Store for S3 and for a directory.
package backend

import (
	"context"
	"errors"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// Driver is the client of one kind of store.
type Driver interface {
	// WithContext is like Client.Store, but leaves the connections open for later requests. The caller must close them.
	WithContext(context.Context) objstore.Store
	// CloseIdleConnections closes the connections that no request is using.
	CloseIdleConnections()
}

// OpenAzure is replaced when package azure is initialized, so that only a program that imports it links Azure's SDK.
var OpenAzure = func(objstore.URL) (Driver, error) {
	return nil, errors.New("only the pawl command supports Azure Blob Storage; an embedded broker needs an s3 or file URL")
}

// Client gives access to the store at one URL.
type Client struct{ Driver }

// Open returns a client of the store at a URL. It makes no request, so it succeeds during an outage. The bucket or
// the directory must exist: creating a directory would hide a file system that is not mounted.
func Open(u objstore.URL) (*Client, error) {
	var driver Driver
	var err error
	switch {
	case u.Dir != "":
		driver = &dirClient{root: u.Dir}
	case u.Account != "":
		driver, err = OpenAzure(u)
	default:
		driver, err = newS3Client(u)
	}
	if err != nil {
		return nil, err
	}
	return &Client{driver}, nil
}

// Store returns the store. Once ctx ends, its requests fail with objstore.ErrUnavailable, and its idle connections close.
func (c *Client) Store(ctx context.Context) objstore.Store {
	context.AfterFunc(ctx, c.CloseIdleConnections)
	return c.WithContext(ctx)
}
