package vfs

import (
	"cmp"
	"io/fs"
	"slices"
)

// NameSyncer is implemented by an FS that can safely sync files that were
// closed with unsynced writes.
//
// Reopening such a file and calling fsync is not safe. The kernel records a
// failed background write in the inode, and may drop the inode and the error
// once no descriptor refers to it; fsync then succeeds although data was lost.
// Syncing before every close is safe, but costs one fsync per append when there
// are more active files than descriptors. Since version 5.8 Linux also records
// the error per file system, and syncfs reports it through any descriptor that
// was open at the time.
//
// A Cache over a NameSyncer therefore evicts without syncing, and uses
// SyncNames for the next sync of a file that it evicted with unsynced writes.
// Over any other FS it syncs such a file before closing it. If an eviction
// fails, every later sync of a file fails.
type NameSyncer interface {
	// SyncNames is SyncFiles by name. It fails if any write to these files
	// through this FS was lost, skips files that do not exist, and opens at most
	// one descriptor at a time. If the system cannot provide this it always
	// returns errors.ErrUnsupported, even for no names.
	SyncNames(names []string) error
}

// syncTarget is a file being synced, and the writes that the sync covers.
type syncTarget struct {
	entry  *entry
	writes uint64
}

// SyncDir implements FS.
func (c *Cache) SyncDir(dir string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.borrowSlot(func() error { return c.fs.SyncDir(dir) })
}

// SyncFiles implements FS for files of this Cache. Over a NameSyncer it makes
// one call, whatever the number of files.
func (c *Cache) SyncFiles(files []File) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	// Syncs are slow, so each leaves most descriptors to other callers.
	maxPinned := max(c.maxOpen/4, 1)
	if c.byName != nil && len(files) > maxPinned {
		return c.syncByName(files)
	}
	for len(files) > 0 && c.failed == nil {
		pinned, n, err := c.pinPrefix(files[:min(len(files), maxPinned)])
		byName := c.byName != nil && (n < len(files) || slices.ContainsFunc(pinned, syncTarget.evictedDirty))
		if err == nil && !byName {
			err = c.syncPinned(pinned)
		}
		for _, t := range pinned {
			c.unpin(t.entry)
		}
		switch {
		case err != nil:
			return err
		case byName:
			return c.syncByName(files)
		}
		files = files[n:]
	}
	return c.failed
}

func (t syncTarget) evictedDirty() bool { return t.entry.evicted > t.entry.synced }

// pinPrefix pins the first n files, except removed ones. n is positive unless
// there is an error. The caller unpins them in either case.
func (c *Cache) pinPrefix(files []File) (pinned []syncTarget, n int, err error) {
	for i, f := range files {
		h := f.(*handle)
		switch err := c.pin(h, len(pinned) == 0); err {
		case nil:
			pinned = append(pinned, syncTarget{h.entry, h.entry.writes})
		case errRemoved:
		case errWouldWait:
			return pinned, i, nil
		default:
			return pinned, i, err
		}
	}
	return pinned, len(files), nil
}

func (c *Cache) syncPinned(targets []syncTarget) error {
	files := make([]File, len(targets))
	for i, t := range targets {
		files[i] = t.entry.file
	}
	return c.finishSync(targets, c.unlocked(func() error { return c.fs.SyncFiles(files) }))
}

func (c *Cache) syncByName(files []File) error {
	targets, names := make([]syncTarget, 0, len(files)), make([]string, 0, len(files))
	for _, f := range files {
		h := f.(*handle)
		e := h.entry
		for e.closing { // the close may fail
			c.changed.Wait()
		}
		if h.closed {
			return &fs.PathError{Op: "sync", Path: e.name, Err: fs.ErrClosed}
		}
		if !e.dropped {
			targets, names = append(targets, syncTarget{e, e.writes}), append(names, e.name)
		}
	}
	return c.finishSync(targets, c.borrowSlot(func() error { return c.byName.SyncNames(names) }))
}

func (c *Cache) finishSync(targets []syncTarget, err error) error {
	if err := cmp.Or(err, c.failed); err != nil {
		return err
	}
	for _, t := range targets {
		t.entry.synced = max(t.entry.synced, t.writes)
	}
	return nil
}
