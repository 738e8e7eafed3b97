package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
)

// overdraftBytes is how much more may be written to a directory that already exceeds its budget when it is
// opened. Without this overdraft a node could neither start nor record a deletion.
const overdraftBytes = 16 << 20

// budgetFS limits the total length of the files of another FS.
type budgetFS struct {
	FS
	maxBytes int64

	// mu guards the fields below and every fileUsage. It is not held during I/O.
	mu    sync.Mutex
	files map[string]*fileUsage
	used  int64
	// limit is where writes fail: maxBytes, or more during an overdraft.
	limit int64
}

// fileUsage is the space charged for one file.
type fileUsage struct {
	bytes int64
	// refs counts the file's open descriptors, plus one while it has a name. As on a real disk, the space
	// is freed only when that reaches zero.
	refs int
}

// WithBudget returns an FS that behaves as if fsys were on a disk of maxBytes:
// SpaceOf reports that size, and a write beyond it fails with ErrNoSpace. It
// counts file lengths, not blocks, beginning with the files that exist. If those
// exceed the budget, the disk is reported full but takes another 16 MiB.
//
// Files must change only through the result,
// and calls on one name must not overlap; a Cache on top ensures the last.
func WithBudget(fsys FS, maxBytes int64) (FS, error) {
	b := &budgetFS{FS: fsys, maxBytes: maxBytes, limit: maxBytes, files: map[string]*fileUsage{}}
	if err := b.scan("."); err != nil {
		return nil, fmt.Errorf("measure disk usage: %w", err)
	}
	if b.used > maxBytes {
		b.limit = b.used + overdraftBytes
	}
	return b, nil
}

// scan charges the files below dir, except inaccessible ones such as lost+found.
func (b *budgetFS) scan(dir string) error {
	names, err := b.List(dir)
	if err != nil {
		return err
	}
	for _, base := range names {
		name := path.Join(dir, base)
		f, err := b.Open(name)
		switch {
		case err == nil:
			err = f.Close()
		case errors.Is(err, syscall.EISDIR):
			err = b.scan(name)
		}
		if err != nil && !errors.Is(err, fs.ErrPermission) && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// Space reports the budget or the underlying disk, whichever is tighter.
func (b *budgetFS) Space() (Space, error) {
	disk, err := SpaceOf(b.FS)
	if errors.Is(err, errors.ErrUnsupported) {
		disk = Space{Total: b.maxBytes, Free: b.maxBytes}
	} else if err != nil {
		return Space{}, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	return Space{Total: min(disk.Total, b.maxBytes), Free: min(disk.Free, max(b.maxBytes-b.used, 0))}, nil
}

func (b *budgetFS) Create(name string) (File, error) { return b.open(name, b.FS.Create) }
func (b *budgetFS) Open(name string) (File, error)   { return b.open(name, b.FS.Open) }

func (b *budgetFS) open(name string, open func(string) (File, error)) (File, error) {
	f, err := open(name)
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	u := b.files[name]
	if u == nil {
		u = &fileUsage{refs: 1}
		b.files[name] = u
	}
	// If only the name refers to the file, no write is in progress, and the measured size is current.
	if u.refs == 1 {
		b.charge(u, size)
	}
	u.refs++
	return &budgetFile{File: f, fs: b, usage: u}, nil
}

func (b *budgetFS) Remove(name string) error {
	err := b.FS.Remove(name)
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		b.mu.Lock()
		defer b.mu.Unlock()
		b.unlink(name)
	}
	return err
}

func (b *budgetFS) Rename(from, to string) error {
	if err := b.FS.Rename(from, to); err != nil || from == to {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.unlink(to)
	if u := b.files[from]; u != nil {
		b.files[to] = u
		delete(b.files, from)
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(b.files)) { // from may be a directory
		if rest, ok := strings.CutPrefix(name, from+"/"); ok {
			b.files[path.Join(to, rest)] = b.files[name]
			delete(b.files, name)
		}
	}
	return nil
}

func (b *budgetFS) SyncFiles(files []File) error {
	inner := make([]File, len(files))
	for i, f := range files {
		inner[i] = f.(*budgetFile).File
	}
	return b.FS.SyncFiles(inner)
}

func (b *budgetFS) Close() error {
	if c, ok := b.FS.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

func (b *budgetFS) unlink(name string) {
	if u := b.files[name]; u != nil {
		delete(b.files, name)
		b.unref(u)
	}
}

func (b *budgetFS) unref(u *fileUsage) {
	u.refs--
	if u.refs == 0 {
		b.charge(u, 0)
	}
}

// charge accounts for a file's new length. It also ends an overdraft, but only once there is room to work
// without one: a tenth of the budget must be free, or overdraftBytes if that is less. The caller holds mu.
func (b *budgetFS) charge(u *fileUsage, bytes int64) {
	b.used += bytes - u.bytes
	u.bytes = bytes
	if b.used <= b.maxBytes-min(b.maxBytes/10, overdraftBytes) {
		b.limit = b.maxBytes
	}
}

// A budgetFile charges the growth of a file to its budgetFS.
type budgetFile struct {
	File
	fs    *budgetFS
	usage *fileUsage // nil once closed
}

func (f *budgetFile) WriteAt(p []byte, off int64) (int, error) {
	before, ok := f.reserve(off + int64(len(p)))
	if !ok {
		return 0, &fs.PathError{Op: "write", Path: f.Name(), Err: fmt.Errorf("%w (disk budget of %d bytes)", ErrNoSpace, f.fs.maxBytes)}
	}
	n, err := f.File.WriteAt(p, off)
	if err != nil {
		// Give back the part of the reservation that the failed write did not use.
		f.resize(max(before, min(off, before)+int64(n)))
	}
	return n, err
}

// reserve charges for growing the file to end, and returns its previous length.
func (f *budgetFile) reserve(end int64) (before int64, ok bool) {
	b := f.fs
	b.mu.Lock()
	defer b.mu.Unlock()
	if f.usage == nil {
		return 0, true // the write reports that the file is closed
	}
	before = f.usage.bytes
	if end > before {
		if end-before > b.limit-b.used {
			return before, false
		}
		b.charge(f.usage, end)
	}
	return before, true
}

func (f *budgetFile) resize(bytes int64) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.usage != nil {
		f.fs.charge(f.usage, bytes)
	}
}

func (f *budgetFile) Truncate(size int64) error {
	err := f.File.Truncate(size)
	if err == nil {
		f.resize(size)
	}
	return err
}

func (f *budgetFile) WriteBack() error { return writeBack(f.File) }

func (f *budgetFile) Close() error {
	err := f.File.Close()
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.usage != nil {
		f.fs.unref(f.usage)
		f.usage = nil
	}
	return err
}
