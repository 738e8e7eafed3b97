package vfs

import (
	"errors"
	"os"
)

// Uncached wraps f so that its reads come from the device, and neither fill nor evict the page cache.
// Each read uses one extra descriptor. Where the system cannot bypass the cache, they are ordinary
// reads.
func Uncached(f File) File { return uncachedFile{f} }

type uncachedFile struct{ File }

func (f uncachedFile) ReadAt(p []byte, off int64) (n int, err error) {
	if len(p) == 0 {
		return 0, nil
	}
	err = withOSFile(f.File, func(file *os.File) (err error) {
		n, err = readDirect(file, p, off)
		return err
	})
	if errors.Is(err, errors.ErrUnsupported) {
		return f.File.ReadAt(p, off)
	}
	return n, err
}
