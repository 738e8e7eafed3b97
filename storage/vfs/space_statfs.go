//go:build linux || darwin || freebsd

package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// Space measures the file system of the root directory. Blocks reserved for
// the superuser do not count as free, but those preallocated for open files do.
func (s *osFS) Space() (Space, error) {
	var st unix.Statfs_t
	err := unix.Statfs(s.root, &st)
	for err == unix.EINTR {
		err = unix.Statfs(s.root, &st)
	}
	if err != nil {
		return Space{}, &os.PathError{Op: "statfs", Path: s.root, Err: err}
	}
	if err := s.checkNotReplaced(); err != nil {
		return Space{}, err
	}
	if st.Blocks == 0 { // ramfs and some FUSE file systems
		return Space{}, errors.ErrUnsupported
	}
	unit := blockBytes(&st)
	total := int64(st.Blocks) * unit
	free := max(int64(st.Bavail), 0)*unit + s.preallocations.reclaimableBytes(&st)
	return Space{Total: total, Free: min(free, total)}, nil
}
