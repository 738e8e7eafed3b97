package vfs

import "errors"

// Space is the capacity of a file system, in bytes.
type Space struct {
	Total int64
	// Free is what this process can still write. It is never negative.
	Free int64
}

// SpaceOf measures fs by calling its method Space() (Space, error). It returns
// errors.ErrUnsupported if fs has no such method or no known capacity.
func SpaceOf(fs FS) (Space, error) {
	if s, ok := fs.(interface{ Space() (Space, error) }); ok {
		return s.Space()
	}
	return Space{}, errors.ErrUnsupported
}
