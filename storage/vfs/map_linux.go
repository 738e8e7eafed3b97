package vfs

import (
	"errors"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// mapChunkBytes is how much of a mapping one goroutine loads at a time.
const mapChunkBytes = 8 << 20

// Map returns the first size bytes of a file of fsys as a read-only view of the page cache, which is valid until
// unmap is called or the file is truncated. It fails unless every page is cached, because a read fetches pages faster
// than page faults do, and reports errors without a signal. After any error the caller should read the file.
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
	unmap = func() { _ = unix.Munmap(contents) } // fails only for an invalid range
	if cached, total, err := cachedPages(contents); err != nil || cached < total {
		unmap()
		return nil, nil, errors.ErrUnsupported
	}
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

// cachedPages counts the pages of a mapping that are in the page cache.
func cachedPages(mapping []byte) (cached, total int, err error) {
	pages := make([]byte, (len(mapping)+os.Getpagesize()-1)/os.Getpagesize())
	_, _, errno := unix.Syscall(unix.SYS_MINCORE,
		uintptr(unsafe.Pointer(&mapping[0])), uintptr(len(mapping)), uintptr(unsafe.Pointer(&pages[0])))
	if errno != 0 {
		return 0, 0, errno
	}
	for _, flags := range pages {
		cached += int(flags & 1)
	}
	return cached, len(pages), nil
}
