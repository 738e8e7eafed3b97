package vfs

import (
	"io"
	"io/fs"
	"os"
)

// handle is a File of a Cache. It holds no descriptor: that belongs to entry, which all handles of the file share.
// Once the file is removed, the handle behaves like an empty file that cannot be written.
type handle struct {
	cache  *Cache
	entry  *entry
	closed bool // guarded by cache.mu
}

// Values of use's parameter modifies.
const (
	readAccess  = false
	writeAccess = true
)

// use runs call with the file's descriptor, which it opens if necessary and pins against eviction.
// modifies marks the file as having unsynced writes. It returns errRemoved if the file is gone.
func (h *handle) use(modifies bool, call func(File) error) error {
	c, e := h.cache, h.entry
	c.mu.Lock()
	defer c.mu.Unlock()
	const mayWait = true // this call holds no other pin
	if err := c.pin(h, mayWait); err != nil {
		return err
	}
	err := c.withoutLock(func() error { return call(e.file) })
	if modifies {
		e.writes++
	}
	c.unpin(e)
	return err
}

func (h *handle) Name() string {
	h.cache.mu.Lock()
	defer h.cache.mu.Unlock()
	return h.entry.name
}

func (h *handle) ReadAt(p []byte, off int64) (n int, err error) {
	err = h.use(readAccess, func(f File) (err error) {
		n, err = f.ReadAt(p, off)
		return err
	})
	if err == errRemoved {
		return 0, io.EOF
	}
	return n, err
}

func (h *handle) WriteAt(p []byte, off int64) (n int, err error) {
	err = h.use(writeAccess, func(f File) (err error) {
		n, err = f.WriteAt(p, off)
		return err
	})
	return n, err
}

func (h *handle) Truncate(size int64) error {
	return h.use(writeAccess, func(f File) error { return f.Truncate(size) })
}

func (h *handle) Size() (size int64, err error) {
	err = h.use(readAccess, func(f File) (err error) {
		size, err = f.Size()
		return err
	})
	if err == errRemoved {
		return 0, nil
	}
	return size, err
}

func (h *handle) Sync() error { return h.cache.SyncFiles([]File{h}) }

// markSent records that sendfile may queue the file's cached pages on a socket. Cache.Recycle must then evict them
// before the file is overwritten.
func (h *handle) markSent() {
	h.cache.mu.Lock()
	defer h.cache.mu.Unlock()
	h.entry.neverSent = false
}

func (h *handle) withOSFile(call func(*os.File) error) error {
	err := h.use(readAccess, func(f File) error { return withOSFile(f, call) })
	if err == errRemoved {
		return io.EOF
	}
	return err
}

// Close closes the descriptor if this is the file's last handle.
func (h *handle) Close() error {
	c, e := h.cache, h.entry
	c.mu.Lock()
	defer c.mu.Unlock()
	if h.closed {
		return &fs.PathError{Op: "close", Path: e.name, Err: fs.ErrClosed}
	}
	h.closed = true
	e.handles--
	if e.handles > 0 || e.dropped {
		return nil
	}
	return c.drop(e)
}
