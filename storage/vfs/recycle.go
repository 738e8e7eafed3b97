package vfs

// This file prepares a file for being overwritten. Overwriting blocks is much cheaper than allocating new
// ones, but no earlier reader of the file may see the new bytes. A reader may hold a handle, or sendfile may
// have queued the file's cached pages on a socket, which sends them long after the call has returned.

import (
	"errors"
	"io/fs"
)

// ErrInUse means that a file cannot be recycled, because something may still read its bytes.
var ErrInUse = errors.New("file is in use")

// Overwriter is implemented by an FS whose files can be recycled.
type Overwriter interface {
	// PrepareOverwrite checks that a synced file may be overwritten, and drops its pages from the page cache if
	// evict is set. It returns ErrInUse if a socket holds one of those pages, or if the file has another name. It
	// returns errors.ErrUnsupported if overwriting is no cheaper on this file system.
	PrepareOverwrite(name string, evict bool) error
}

func prepareOverwrite(fsys FS, name string, evict bool) error {
	if o, ok := fsys.(Overwriter); ok {
		return o.PrepareOverwrite(name, evict)
	}
	return errors.ErrUnsupported
}

// PrepareOverwrite implements Overwriter.
func (b *budgetFS) PrepareOverwrite(name string, evict bool) error {
	return prepareOverwrite(b.FS, name, evict)
}

// PrepareOverwrite implements Overwriter.
func (s *syncerFS) PrepareOverwrite(name string, evict bool) error {
	return prepareOverwrite(s.FS, name, evict)
}

// Recycle renames a synced file so that it can be overwritten, and returns a new handle of it. Unlike Rename, it
// makes the earlier handles behave as after Remove, and it ensures that no socket holds the file's pages. After an
// error the file has its old name, and the caller must remove it.
func (c *Cache) Recycle(from, to string) (File, error) {
	defer c.lockNames(from, to)()
	old := c.entries[from]
	// A pin means that a call on one of the file's handles is in progress.
	if old != nil && old.pins > 0 {
		return nil, &fs.PathError{Op: "recycle", Path: from, Err: ErrInUse}
	}
	// Pages that were never sent stay cached, which saves allocating them again.
	evict := old == nil || !old.neverSent
	// Invalidate the earlier handles first, so that none can queue pages on a socket after the eviction.
	c.dropName(from)
	// prepareOverwrite opens a descriptor of its own, which borrowSlot counts against the cache's limit.
	if err := c.borrowSlot(func() error { return prepareOverwrite(c.fs, from, evict) }); err != nil {
		return nil, err
	}
	if err := c.withoutLock(func() error { return c.fs.Rename(from, to) }); err != nil {
		return nil, err
	}
	c.dropName(to)
	e := &entry{handles: 1, neverSent: true}
	c.bind(e, to)
	return &handle{cache: c, entry: e}, nil
}

// CheckOverwrite returns an error unless a recycled file may still be overwritten. Another program may have removed it
// or linked to it since.
func (c *Cache) CheckOverwrite(name string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	const evict = false
	return c.borrowSlot(func() error { return prepareOverwrite(c.fs, name, evict) })
}
