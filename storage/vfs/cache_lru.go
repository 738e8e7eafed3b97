package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"syscall"
)

// The methods in this file are called with Cache.mu held. They release it
// while they wait or do I/O.

// entry is the state that all handles of one file share. It is pinned while a call uses its descriptor,
// and idle if it has a descriptor but no pin. Only idle descriptors are evicted.
type entry struct {
	name string
	// file is the descriptor, or nil. It does not change while pins > 0.
	file File
	// prev and next link the entry into Cache.idle while it is open and unpinned.
	prev, next *entry
	// writes counts completed writes and truncations. cleanWrites is its value at the
	// start of the last successful sync, or at the last eviction. No file of a store is
	// written 2^32 times.
	writes, cleanWrites uint32

	handles int16  // handles that are not closed
	pins    uint16 // calls using file; small, because every segment file has an entry
	closing bool   // the previous descriptor is being closed
	dropped bool   // the file was removed, or its last handle closed
	// neverSent says that no socket can still hold the file's pages from a sendfile, so Cache.Recycle need not evict
	// them before they are overwritten. It is set when the file is created or recycled, and cleared by WithOSFile.
	neverSent bool
}

var (
	errRemoved   = fmt.Errorf("file was removed: %w", fs.ErrNotExist)
	errWouldWait = errors.New("no descriptor available")
)

// unlink takes e out of the idle ring, if it is there.
func (e *entry) unlink() {
	if e.next != nil {
		e.prev.next, e.next.prev = e.next, e.prev
		e.prev, e.next = nil, nil
	}
}

// pin opens h's file if necessary and keeps it open until unpin. To avoid deadlock, a caller that already
// holds a pin must not wait for other callers. It passes false for wait, and gets errWouldWait instead.
func (c *Cache) pin(h *handle, wait bool) error {
	e := h.entry
	for {
		switch {
		case h.closed || c.closed:
			return &fs.PathError{Op: "use", Path: e.name, Err: fs.ErrClosed}
		case e.dropped:
			return errRemoved
		case e.file != nil && e.pins < math.MaxUint16:
			e.unlink()
			e.pins++
			return nil
		case e.file == nil && !e.closing && !c.lockedNames[e.name]:
			c.lockedNames[e.name] = true
			err := c.openFile(e, e.name, c.fs.Open, wait)
			delete(c.lockedNames, e.name)
			c.changed.Broadcast()
			return err
		case !wait:
			return errWouldWait
		}
		// Another call is opening, closing, removing or renaming the file, or pins is at its maximum.
		c.changed.Wait()
	}
}

// unpin releases a pin. After the last one, e becomes the most recently used idle entry, or is closed if
// it was dropped.
func (c *Cache) unpin(e *entry) {
	e.pins--
	if e.pins > 0 {
		return
	}
	if e.dropped {
		_ = c.closeFile(e, noWriteBack) // no handle can use its contents
		return
	}
	e.prev, e.next = c.idle.prev, &c.idle
	e.prev.next, c.idle.prev = e, e
	c.changed.Broadcast()
}

// openFile gives e a descriptor and pins it. The caller has locked name.
func (c *Cache) openFile(e *entry, name string, open func(string) (File, error), wait bool) error {
	var f File
	err := c.takeSlot(wait, func() (err error) {
		f, err = open(name)
		return err
	})
	if err == nil {
		e.file = f
		e.pins = 1
	}
	return err
}

// takeSlot reserves one of the Cache's maxOpen descriptors (a slot), runs open, and keeps the slot if
// that succeeds. If no slot is free, or the process or the system is out of descriptors, it evicts the
// least recently used idle descriptor and retries. If none is idle, it waits, or returns errWouldWait.
func (c *Cache) takeSlot(wait bool, open func() error) error {
	for !c.closed {
		if c.usedSlots < c.maxOpen {
			c.usedSlots++
			closes := c.numCloses
			err := c.withoutLock(open)
			if err == nil {
				return nil
			}
			c.usedSlots--
			c.changed.Broadcast()
			switch {
			case !OutOfDescriptors(err):
				return err
			case c.numCloses != closes:
				// Another descriptor was closed during the attempt, so a retry may succeed.
				continue
			case c.usedSlots == 0: // the Cache has no descriptor to give up
				return err
			}
		}
		oldest := c.idle.next
		switch {
		case oldest != &c.idle:
			c.evict(oldest)
		case wait:
			c.changed.Wait()
		default:
			return errWouldWait
		}
	}
	return fs.ErrClosed
}

// OutOfDescriptors reports whether err is EMFILE or ENFILE. Any call on a File
// of a Cache can fail that way, which says nothing about the state of the file.
func OutOfDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// borrowSlot runs a call that opens and closes a descriptor of its own.
func (c *Cache) borrowSlot(call func() error) error {
	const mayWait = true
	err := c.takeSlot(mayWait, call)
	if err == nil {
		c.releaseSlot()
	}
	return err
}

func (c *Cache) releaseSlot() {
	c.usedSlots--
	c.numCloses++
	c.changed.Broadcast()
}

// evict closes an idle descriptor. It first writes back unsynced data, since a write error could be
// lost after the close (see WriteBacker). If that fails, every later sync of the Cache fails.
func (c *Cache) evict(e *entry) {
	dirty := e.writes > e.cleanWrites
	e.cleanWrites = e.writes
	if err := c.closeFile(e, dirty); err != nil && dirty && c.writeBackErr == nil {
		c.writeBackErr = fmt.Errorf("write back %s: %w", e.name, err)
	}
}

// noWriteBack, as closeFile's parameter dirty, closes a descriptor without writing back its data.
const noWriteBack = false

// closeFile closes the descriptor of an unpinned entry. If dirty is set, it first writes back the data.
func (c *Cache) closeFile(e *entry, dirty bool) error {
	f := e.file
	e.unlink()
	e.file = nil
	e.closing = true
	err := c.withoutLock(func() (err error) {
		if dirty {
			err = writeBack(f)
		}
		return errors.Join(err, f.Close())
	})
	e.closing = false
	c.releaseSlot()
	return err
}

// withoutLock runs call with c.mu released.
func (c *Cache) withoutLock(call func() error) error {
	c.mu.Unlock()
	defer c.mu.Lock()
	return call()
}
