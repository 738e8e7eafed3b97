package vfs

// This file syncs the files of a Cache. A slot is the right to one descriptor, and a pinned file keeps its
// descriptor open. A caller that holds a pin never waits for a slot, since two such callers could deadlock.
// Once the write-back of an evicted file has failed, every sync fails, as no later one would report the loss.

import "cmp"

// syncTarget is a file being synced, and the writes that the sync covers.
type syncTarget struct {
	entry  *entry
	writes uint32 // entry.writes before the sync began
}

// SyncDir implements FS.
func (c *Cache) SyncDir(dir string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.borrowSlot(func() error { return c.fs.SyncDir(dir) })
}

// SyncFiles implements FS for files of this Cache.
func (c *Cache) SyncFiles(files []File) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	// Syncs are slow, so each leaves most descriptors to other callers.
	maxPinned := max(c.maxOpen/4, 1)
	for len(files) > 0 && c.writeBackErr == nil {
		pinned, n, err := c.pinPrefix(files[:min(len(files), maxPinned)])
		if err == nil {
			err = c.syncPinned(pinned)
		}
		for _, t := range pinned {
			c.unpin(t.entry)
		}
		if err != nil {
			return err
		}
		files = files[n:]
	}
	return c.writeBackErr
}

// pinPrefix opens and pins as many of the leading files as it can without waiting while it holds a
// pin. n is how many files it has handled, including removed ones, which it skips. n is positive
// unless there is an error. The caller must unpin the result even after an error.
func (c *Cache) pinPrefix(files []File) (pinned []syncTarget, n int, err error) {
	for i, f := range files {
		h := f.(*handle)
		mayWait := len(pinned) == 0
		err := c.pin(h, mayWait)
		switch err {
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

// syncPinned syncs the files and marks the writes that the sync covers as clean.
func (c *Cache) syncPinned(targets []syncTarget) error {
	files := make([]File, len(targets))
	for i, t := range targets {
		files[i] = t.entry.file
	}
	err := c.withoutLock(func() error { return c.fs.SyncFiles(files) })
	if err := cmp.Or(err, c.writeBackErr); err != nil {
		return err
	}
	for _, t := range targets {
		t.entry.cleanWrites = max(t.entry.cleanWrites, t.writes)
	}
	return nil
}
