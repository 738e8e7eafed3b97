package simdisk

import (
	"fmt"
	"io"
	"io/fs"
	"syscall"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// file is an open file of a Disk. It implements vfs.File.
type file struct {
	d      *Disk
	n      *inode
	name   string // the path with which it was opened
	closed bool
}

// handle opens n and counts the descriptor.
func (d *Disk) handle(n *inode, name string) vfs.File {
	n.handles++
	d.open++
	d.peakOpen = max(d.peakOpen, d.open)
	return &file{d: d, n: n, name: name}
}

// call counts one file system call. It fails if the power is cut or the file is closed.
func (f *file) call(op string) error {
	if err := f.d.call(); err != nil {
		return err
	}
	if f.closed {
		return pathError(op, f.name, fs.ErrClosed)
	}
	return nil
}

// Name returns the path with which the file was opened.
func (f *file) Name() string { return f.name }

func (f *file) ReadAt(p []byte, off int64) (int, error) {
	if err := f.call("read"); err != nil {
		return 0, err
	}
	if off < 0 {
		return 0, pathError("read", f.name, fs.ErrInvalid)
	}
	f.d.stats.Reads++
	f.d.stats.BytesRead += int64(len(p))
	if f.d.inject(ReadError) {
		return 0, pathError("read", f.name, ErrIO)
	}
	if len(p) == 0 {
		return 0, nil
	}
	if off >= int64(len(f.n.data)) {
		return 0, io.EOF
	}
	n := copy(p, f.n.data[off:])
	if len(f.n.broken) > 0 {
		for s := sectorOf(off); s < sectors(off+int64(n)); s++ {
			if f.n.broken[s] {
				f.d.hits[BrokenSector]++
				return int(max(s*SectorSize-off, 0)), pathError("read", f.name, ErrIO)
			}
		}
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (f *file) WriteAt(p []byte, off int64) (int, error) {
	before := f.d.crashed
	if err := f.call("write"); err != nil {
		// If the power failed during this very write, a prefix of it reaches the page cache.
		if f.d.crashed && !before && off >= 0 && off <= int64(len(f.n.data)) {
			f.d.put(f.n, p[:f.d.tear%uint64(len(p)+1)], off)
		}
		return 0, err
	}
	if off < 0 || off > int64(len(f.n.data)) {
		return 0, pathError("write", f.name, fmt.Errorf("at %d of %d bytes: %w", off, len(f.n.data), fs.ErrInvalid))
	}
	if f.d.readOnly {
		f.d.hits[ReadOnly]++
		return 0, pathError("write", f.name, errReadOnly)
	}
	f.d.stats.Writes++
	f.d.stats.BytesWritten += int64(len(p))
	if f.d.inject(WriteError) {
		// The fault's random number, tear, selects the prefix that is still written.
		n := f.d.put(f.n, p[:f.d.faults[WriteError].tear%uint64(len(p)+1)], off)
		return n, pathError("write", f.name, ErrIO)
	}
	// If FillAt has scheduled it for this write, the disk is full from now on.
	if f.d.due(NoSpace) {
		f.d.capacity = f.d.used
	}
	if n := f.d.put(f.n, p, off); n < len(p) {
		f.d.hits[NoSpace]++
		return n, pathError("write", f.name, vfs.ErrNoSpace)
	}
	return len(p), nil
}

// put writes as much of p as the disk's capacity allows, adds the write to the disk's digest, and
// returns the number of bytes written.
func (d *Disk) put(n *inode, p []byte, off int64) int {
	grow := off + int64(len(p)) - int64(len(n.data))
	if grow > 0 {
		if d.capacity >= 0 && d.used+grow > d.capacity {
			over := d.used + grow - d.capacity
			// Drop the bytes that do not fit, but keep those that only overwrite existing data.
			p = p[:max(int64(len(p))-over, min(int64(len(p)), int64(len(n.data))-off))]
			grow = max(off+int64(len(p))-int64(len(n.data)), 0)
		}
		d.used += grow
	}
	n.write(p, off)
	d.sum.Word(sumWrite)
	d.sum.Word(uint64(off))
	d.sum.Bytes(p)
	return len(p)
}

func (f *file) Truncate(size int64) error {
	if err := f.call("truncate"); err != nil {
		return err
	}
	if size < 0 || size > int64(len(f.n.data)) {
		return pathError("truncate", f.name, fmt.Errorf("to %d of %d bytes: %w", size, len(f.n.data), fs.ErrInvalid))
	}
	d := f.d
	if d.readOnly {
		d.hits[ReadOnly]++
		return pathError("truncate", f.name, errReadOnly)
	}
	d.used -= int64(len(f.n.data)) - size
	f.n.truncate(size)
	d.sum.Word(sumTruncate)
	d.sum.Word(uint64(size))
	return nil
}

// WriteBack implements vfs.WriteBacker. It makes nothing durable, so it cannot hide a
// missing sync.
func (f *file) WriteBack() error { return nil }

func (f *file) Sync() error {
	if err := f.call("sync"); err != nil {
		return err
	}
	f.d.stats.Syncs++
	if err := f.d.syncable(f.name); err != nil {
		// An injected failure writes only some sectors, and with drop evicts the others from the page cache.
		// On a read-only disk all of them stay dirty.
		if c := f.d.faults[SyncError]; !f.d.readOnly {
			f.n.failSync(newTear(c.tear), c.drop)
			if c.drop {
				f.d.drops++
			}
		}
		return err
	}
	f.d.sum.Word(sumSync)
	f.d.stats.BytesSynced += f.n.sync()
	return nil
}

// syncable returns the injected error with which a sync must fail now, or nil. It advances the countdown of
// FailSync or FillSync, so it must be called once per sync.
func (d *Disk) syncable(name string) error {
	switch {
	case d.readOnly:
		d.hits[ReadOnly]++
		return pathError("sync", name, errReadOnly)
	case !d.inject(SyncError):
		return nil
	case d.faults[SyncError].full:
		d.hits[FullSync]++
		return pathError("sync", name, failure{syscall.ENOSPC, "no space left on device"})
	}
	return pathError("sync", name, ErrIO)
}

func (f *file) Size() (int64, error) {
	if err := f.call("size"); err != nil {
		return 0, err
	}
	return int64(len(f.n.data)), nil
}

func (f *file) Close() error {
	if err := f.call("close"); err != nil {
		return err
	}
	f.closed = true
	f.n.handles--
	f.d.open--
	f.d.release(f.n)
	return nil
}
