package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// mapChunkBytes is how much of a mapping one goroutine loads at a time.
const mapChunkBytes = 8 << 20

// Map returns the first size bytes of a file of fsys as a read-only view of the page cache, which is valid until
// unmap is called or the file is truncated. It loads every page first, so that an unreadable one is an error rather
// than a signal. After any error the caller should read the file, which reports the cause if there is one.
func Map(fsys FS, f File, size int64) (contents []byte, unmap func(), err error) {
	err = withOSFile(f, func(file *os.File) error {
		return control(file, func(fd int) (err error) {
			if !isLocalFileSystem(fd) || int64(int(size)) != size {
				return errors.ErrUnsupported
			}
			contents, err = unix.Mmap(fd, 0, int(size), unix.PROT_READ, unix.MAP_SHARED)
			return err
		})
	})
	if err != nil {
		return nil, nil, err
	}
	unmap = func() { _ = unix.Munmap(contents) }     // fails only for an invalid range
	_ = unix.Madvise(contents, unix.MADV_SEQUENTIAL) // a hint for read-ahead
	chunks := (len(contents) + mapChunkBytes - 1) / mapChunkBytes
	err = ForEach(fsys, chunks, chunks, func(i int) error {
		rest := contents[i*mapChunkBytes:]
		return unix.Madvise(rest[:min(len(rest), mapChunkBytes)], unix.MADV_POPULATE_READ) // since Linux 5.14
	})
	if err != nil {
		unmap()
		return nil, nil, err
	}
	return contents, unmap, nil
}
