package vfs

import (
	"errors"
	"io"
	"io/fs"
	"path"
	"sync"

	"github.com/pawlbroker/pawl/internal/assert"
)

// Cache is an FS that keeps a bounded number of descriptors of another FS open.
// Its Files are handles: they reopen the file on demand and hold a descriptor
// only during a call. A call that finds every descriptor in use waits.
//
// A handle follows its file through Rename. When the file is removed or
// replaced, its descriptor is closed as soon as no call uses it, which frees the
// space. The handle then behaves like an empty file that cannot be written:
// ReadAt returns io.EOF and Sync succeeds. It never reaches a later file of the
// same name. A handle therefore need not be closed if its file will be removed.
//
// Names must be clean (see path.Clean) and must change only through the Cache.
// A Cache is safe for concurrent use, and deterministic in a single goroutine.
type Cache struct {
	fs      FS
	maxOpen int

	// mu guards the fields below and all entries. It is not held during I/O.
	mu sync.Mutex
	// changed is broadcast when a slot, a descriptor or a name is released.
	changed sync.Cond
	// entries holds the files that have both a name and a handle. An entry is the state that all handles
	// of one file share.
	entries map[string]*entry
	// entriesPerDir counts the entries below each directory, so that Rename can reject a directory that has any.
	entriesPerDir map[string]int
	// lockedNames holds the names being opened, removed or renamed.
	lockedNames map[string]bool
	// idle is the sentinel of the ring of entries that are open but not pinned, that is, not in use by
	// a call. idle.next is the least recently used.
	idle entry
	// usedSlots counts the descriptors in use, including those being opened or closed: each takes one slot.
	// It is at most maxOpen.
	usedSlots int
	// numCloses counts the descriptors closed so far.
	numCloses uint64
	// writeBackErr is the first error from evicting a file with unsynced writes.
	writeBackErr error
	closed       bool
}

// NewCache returns a Cache that keeps at most maxOpen descriptors of fs open.
// maxOpen must be positive. The Cache owns fs: see Close.
func NewCache(fs FS, maxOpen int) *Cache {
	assert.That(maxOpen > 0, "vfs: cache without descriptors")
	c := &Cache{fs: fs, maxOpen: maxOpen, entries: map[string]*entry{}, entriesPerDir: map[string]int{}, lockedNames: map[string]bool{}}
	c.changed.L = &c.mu
	c.idle.prev, c.idle.next = &c.idle, &c.idle
	return c
}

// OpenFiles returns the number of descriptors in use.
func (c *Cache) OpenFiles() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.usedSlots
}

// Close waits for calls in progress and closes every descriptor, and then the
// underlying FS if that is an io.Closer. It syncs nothing. Calls that need a
// descriptor fail with fs.ErrClosed afterwards.
func (c *Cache) Close() (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil
	}
	c.closed = true
	for c.usedSlots > 0 {
		if e := c.idle.next; e != &c.idle {
			err = errors.Join(err, c.closeFile(e, noWriteBack))
		} else {
			c.changed.Wait()
		}
	}
	if closer, ok := c.fs.(io.Closer); ok {
		err = errors.Join(err, closer.Close())
	}
	return err
}

// Unwrap returns the underlying FS.
func (c *Cache) Unwrap() FS { return c.fs }

// Space forwards SpaceOf.
func (c *Cache) Space() (Space, error) { return SpaceOf(c.fs) }

// Create implements FS.
func (c *Cache) Create(name string) (File, error) {
	defer c.lockNames(name, name)()
	// neverSent records that no socket holds pages of this file from an earlier sendfile.
	return c.newEntry(&entry{handles: 1, neverSent: true}, name, c.fs.Create)
}

// Open implements FS.
func (c *Cache) Open(name string) (File, error) {
	defer c.lockNames(name, name)()
	if e := c.entries[name]; e != nil && !c.closed {
		e.handles++
		return &handle{cache: c, entry: e}, nil
	}
	return c.newEntry(&entry{handles: 1}, name, c.fs.Open)
}

// newEntry opens a file that has no entry yet as e, and returns its first handle. The caller has locked
// name.
func (c *Cache) newEntry(e *entry, name string, open func(string) (File, error)) (File, error) {
	const mayWait = true // for a free descriptor
	if err := c.openFile(e, name, open, mayWait); err != nil {
		return nil, err
	}
	c.dropName(name) // there is an entry only if another process removed its file
	c.bind(e, name)
	c.unpin(e) // openFile has pinned it
	return &handle{cache: c, entry: e}, nil
}

// Remove implements FS.
func (c *Cache) Remove(name string) error {
	defer c.lockNames(name, name)()
	err := c.withoutLock(func() error { return c.fs.Remove(name) })
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		c.dropName(name)
	}
	return err
}

// Rename implements FS. Renaming a directory whose files have handles fails
// with errors.ErrUnsupported.
func (c *Cache) Rename(from, to string) error {
	defer c.lockNames(from, to)()
	if c.entriesPerDir[from] > 0 {
		return &fs.PathError{Op: "rename directory with open files", Path: from, Err: errors.ErrUnsupported}
	}
	if err := c.withoutLock(func() error { return c.fs.Rename(from, to) }); err != nil || from == to {
		return err
	}
	c.dropName(to)
	if e := c.entries[from]; e != nil {
		c.unbind(e)
		c.bind(e, to)
	}
	return nil
}

// Mkdir implements FS.
func (c *Cache) Mkdir(name string) error { return c.fs.Mkdir(name) }

// List implements FS. Listing opens the directory, so it takes a slot for the duration of the call.
func (c *Cache) List(dir string) (names []string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	err = c.borrowSlot(func() (err error) {
		names, err = c.fs.List(dir)
		return err
	})
	return names, err
}

// lockNames locks mu and two names, which may be equal, and returns the function that unlocks all three.
// The names stay locked while mu is released for I/O, so that no handle reopens a name whose file is
// changing.
func (c *Cache) lockNames(a, b string) (unlock func()) {
	c.mu.Lock()
	for c.lockedNames[a] || c.lockedNames[b] {
		c.changed.Wait()
	}
	c.lockedNames[a], c.lockedNames[b] = true, true
	return func() {
		delete(c.lockedNames, a)
		delete(c.lockedNames, b)
		c.changed.Broadcast()
		c.mu.Unlock()
	}
}

// bind registers e under name, and unbind reverses that.
func (c *Cache) bind(e *entry, name string) {
	e.name = name
	c.entries[name] = e
	c.countInParents(name, 1)
}

func (c *Cache) unbind(e *entry) {
	delete(c.entries, e.name)
	c.countInParents(e.name, -1)
}

func (c *Cache) countInParents(name string, delta int) {
	for dir := path.Dir(name); dir != "." && dir != "/"; dir = path.Dir(dir) {
		c.entriesPerDir[dir] += delta
		if c.entriesPerDir[dir] == 0 {
			delete(c.entriesPerDir, dir)
		}
	}
}

// dropName drops the entry of a file that no longer exists.
func (c *Cache) dropName(name string) {
	if e := c.entries[name]; e != nil {
		_ = c.drop(e) // its contents no longer matter
	}
}

// drop forgets e and closes its descriptor, or leaves that to the last unpin.
func (c *Cache) drop(e *entry) error {
	c.unbind(e)
	e.dropped = true
	if e.file == nil || e.pins > 0 {
		return nil
	}
	return c.closeFile(e, noWriteBack)
}
