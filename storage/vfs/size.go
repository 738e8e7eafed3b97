package vfs

import "errors"

// FileSize opens a file, and returns its size. Unlike Open it creates no handle in a Cache, which makes it
// cheaper. No other call may rename or remove the file meanwhile.
func FileSize(fsys FS, name string) (size int64, err error) {
	if c, ok := fsys.(*Cache); ok {
		c.mu.Lock()
		defer c.mu.Unlock()
		err = c.borrowSlot(func() (err error) {
			size, err = FileSize(c.fs, name)
			return err
		})
		return size, err
	}
	f, err := fsys.Open(name)
	if err != nil {
		return 0, err
	}
	size, err = f.Size()
	return size, errors.Join(err, f.Close())
}
