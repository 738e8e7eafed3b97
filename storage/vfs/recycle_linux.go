package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// PrepareOverwrite checks that a synced file may be reused by overwriting it. It implements Overwriter.
//
// After sendfile, a socket may still refer to the file's cached pages, and would send the new bytes. So if evict is
// set, PrepareOverwrite drops the file from the page cache, and returns ErrInUse if any page remains. The kernel evicts
// only the pages to which nothing else refers, so an empty page cache proves that no socket holds any.
func (s *osFS) PrepareOverwrite(name string, evict bool) error {
	f, err := openFile(s.path(name), os.O_RDWR, s.root)
	if err != nil {
		return err
	}
	defer f.Close()
	return control(f, func(fd int) error {
		var stat unix.Stat_t
		switch err := unix.Fstat(fd, &stat); {
		case err != nil:
			return err
		case !isLocalFileSystem(fd):
			return errors.ErrUnsupported
		case stat.Nlink > 1: // such as a backup made of hard links
			return ErrInUse
		case !evict:
			return nil
		}
		if err := unix.Fadvise(fd, 0, 0, unix.FADV_DONTNEED); err != nil {
			return err
		}
		return requireUncached(fd, stat.Size)
	})
}

// requireUncached returns ErrInUse if the page cache has any page of a file of size bytes.
func requireUncached(fd int, size int64) error {
	const windowBytes = 64 << 20 // bounds the address space
	for pos := int64(0); pos < size; pos += windowBytes {
		window, err := unix.Mmap(fd, pos, int(min(size-pos, windowBytes)), unix.PROT_READ, unix.MAP_SHARED)
		if err != nil {
			return err
		}
		cached, _, err := cachedPages(window)
		switch err := errors.Join(err, unix.Munmap(window)); {
		case err != nil:
			return err
		case cached > 0:
			return ErrInUse
		}
	}
	return nil
}
