//go:build !linux

package vfs

import "errors"

// Map maps a file into memory on Linux. Here it returns errors.ErrUnsupported.
func Map(FS, File, int64) (contents []byte, unmap func(), err error) {
	return nil, nil, errors.ErrUnsupported
}
