package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"time"
)

// lockName is the file that Lock locks. List does not show it.
const lockName = ".lock"

// OS returns the operating system's FS for the directory root, which must exist. Its files
// implement OSFile.
func OS(root string) FS {
	return &osFS{root: root, syncer: syncer{limits: osSyncLimits, goroutines: true}}
}

// OSFile is implemented by files that have a descriptor, as sendfile requires.
type OSFile interface {
	File
	// OSFile returns the underlying file. The caller must not close it or use its shared position.
	OSFile() *os.File
}

// WithOSFile calls use with the descriptor behind f, which stays open until use
// returns. use must not wait for the network or call into f's FS. WithOSFile
// returns errors.ErrUnsupported if f has no descriptor, and io.EOF if it is a
// removed file of a Cache.
func WithOSFile(f File, use func(*os.File) error) error {
	// A handle is a file of a Cache. After sendfile a socket may still refer to the file's pages, so the Cache must
	// know to evict them before it recycles the file for other data.
	if h, ok := f.(*handle); ok {
		h.markSent()
	}
	return withOSFile(f, use)
}

// withOSFile is WithOSFile for a use that leaves no reference to the file's pages.
func withOSFile(f File, use func(*os.File) error) error {
	switch f := f.(type) {
	case OSFile:
		return use(f.OSFile())
	case *budgetFile:
		return withOSFile(f.File, use)
	case *handle:
		return f.withOSFile(use)
	}
	return errors.ErrUnsupported
}

// Counts holds the I/O totals of an FS since its creation.
type Counts struct {
	Syncs        int64 // of files and directories
	BytesWritten int64
}

// Counted is implemented by the FS that OS returns.
type Counted interface{ Counts() Counts }

// fileMode admits only the owner, since the metadata log has credentials, and so may records.
const fileMode = 0o600

type osFS struct {
	root   string
	lock   atomic.Pointer[fs.FileInfo] // the lock file, as checkNotReplaced first saw it
	syncer                             // the I/O totals and the first sync error, which all files share

	preallocations preallocations
}

// ObserveSyncs makes a file system from OS call f, concurrently, with the duration of
// each sync. fsys must not be in use during the call. Other file systems ignore it.
func ObserveSyncs(fsys FS, f func(time.Duration)) {
	if s, ok := fsys.(*osFS); ok {
		s.onSync = f
	}
}

// Counts implements Counted.
func (s *osFS) Counts() Counts { return Counts{s.syncs.Load(), s.bytesWritten.Load()} }

// checkNotReplaced returns an fs.ErrNotExist if the root now names another directory, such as a copy or a new mount. It
// compares the lock file, which stays open. Unlike a directory's, its identity is stable on an overlay file system.
func (s *osFS) checkNotReplaced() error {
	info, err := os.Stat(s.path(lockName))
	switch first := s.lock.Load(); {
	case first == nil && err == nil:
		s.lock.Store(&info)
	case first != nil && (errors.Is(err, fs.ErrNotExist) || err == nil && !os.SameFile(*first, info)):
		return fmt.Errorf("%s was replaced, or its %s removed, while in use: %w", s.root, lockName, fs.ErrNotExist)
	}
	return nil
}

func (s *osFS) path(name string) string { return filepath.Join(s.root, filepath.FromSlash(name)) }

func (s *osFS) open(name string, flag int) (File, error) {
	f, err := openFile(s.path(name), flag|os.O_RDWR, s.root)
	if err != nil {
		return nil, spaceError(err)
	}
	return &osFile{fs: s, f: f}, nil
}

func (s *osFS) Create(name string) (File, error) { return s.open(name, os.O_CREATE|os.O_EXCL) }
func (s *osFS) Open(name string) (File, error)   { return s.open(name, 0) }
func (s *osFS) Remove(name string) error         { return os.Remove(s.path(name)) }

func (s *osFS) Rename(from, to string) error {
	return spaceError(os.Rename(s.path(from), s.path(to)))
}

func (s *osFS) Mkdir(name string) error {
	err := os.Mkdir(s.path(name), 0o755)
	if errors.Is(err, fs.ErrExist) {
		st, statErr := os.Stat(s.path(name))
		if statErr == nil && st.IsDir() {
			return nil
		}
	}
	return spaceError(err)
}

func (s *osFS) SyncDir(dir string) error {
	f, err := os.Open(s.path(dir))
	if err != nil {
		return err
	}
	// run counts and times the sync, and fails if an earlier one has.
	if err := s.run(f.Sync); err != nil {
		f.Close()
		return err
	}
	return f.Close()
}

func (s *osFS) List(dir string) ([]string, error) {
	entries, err := os.ReadDir(s.path(dir)) // sorted
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		if e.Name() != lockName {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

type osFile struct {
	fs *osFS
	f  *os.File
	syncState
}

func (o *osFile) fileSyncer() fileSyncer { return fileSyncer{&o.syncState, &o.fs.syncer, osDevice{o}} }
func (o *osFile) Sync() error            { return o.fileSyncer().Sync() }
func (o *osFile) WriteBack() error       { return o.fileSyncer().WriteBack() }

func (o *osFile) OSFile() *os.File { return o.f }

func (o *osFile) Close() error {
	o.fs.preallocations.files.Delete(o)
	return o.f.Close()
}

// Name implements File.
func (o *osFile) Name() string { return nameOf(o.f) }

func (o *osFile) ReadAt(p []byte, off int64) (int, error) {
	n, err := o.f.ReadAt(p, off)
	if end := o.writeEnd.Load(); err == io.EOF && off+int64(n) < end {
		// Truncate lowers writeEnd first, so only another program leaves the file shorter.
		if size, sizeErr := o.Size(); sizeErr == nil && size < end && end == o.writeEnd.Load() {
			name := o.Name()
			return n, &CorruptionError{File: filepath.Base(filepath.Dir(name)) + "/" + filepath.Base(name), Pos: size, What: "another program has truncated the file"}
		}
	}
	return n, o.withPath(err)
}

// withPath puts the file's real path into err. On Linux the os.File is named after the data directory
// to save memory; see openFile.
func (o *osFile) withPath(err error) error {
	if e, ok := err.(*os.PathError); ok {
		e.Path = nameOf(o.f)
	}
	return err
}

func (o *osFile) WriteAt(p []byte, off int64) (int, error) {
	if err := o.checkIntact(off); err != nil {
		return 0, err
	}
	o.fs.preallocations.track(o, off+int64(len(p)))
	n, err := o.f.WriteAt(p, off)
	o.fileSyncer().wrote(off, n)
	return n, spaceError(o.withPath(err))
}

// checkIntact returns an error if another program has deleted the file, or truncated it below size. Writes and syncs
// would still succeed, but their bytes would be lost at the next start, or follow a hole.
func (o *osFile) checkIntact(size int64) error {
	links, actual, err := linksAndSize(o.f)
	switch {
	case err != nil:
		return o.withPath(err)
	case links == 0:
		return fmt.Errorf("another program has deleted %s", o.Name())
	case actual < size:
		return fmt.Errorf("another program has truncated %s to %d bytes", o.Name(), actual)
	}
	return nil
}

// statLinksAndSize is the portable form of linksAndSize.
func statLinksAndSize(f *os.File) (links int, size int64, err error) {
	st, err := f.Stat()
	if err != nil {
		return 0, 0, err
	}
	return linkCount(st), st.Size(), nil
}

func (o *osFile) Truncate(size int64) error {
	current, err := o.Size()
	if err != nil {
		return err
	}
	if size > current {
		return fmt.Errorf("truncate %s to %d: it has only %d bytes: %w", nameOf(o.f), size, current, fs.ErrInvalid)
	}
	o.writeEnd.Store(min(o.writeEnd.Load(), size))
	return o.withPath(o.f.Truncate(size))
}

func (o *osFile) Size() (int64, error) {
	st, err := o.f.Stat()
	if err != nil {
		return 0, o.withPath(err)
	}
	return st.Size(), nil
}

// osDevice makes the system calls that write back and sync a file.
type osDevice struct{ file *osFile }

func (d osDevice) Sync() error                 { return d.file.withPath(syncData(d.file.f)) }
func (d osDevice) StartWriteBack(pos, n int64) { startWriteBack(d.file.f, pos, n) }

func (d osDevice) WriteBackRange(pos, n int64) error {
	return d.file.withPath(writePages(d.file.f, pos, n))
}

// spaceError makes err match ErrNoSpace if the disk or a quota is full.
func spaceError(err error) error {
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, errQuota) {
		return fmt.Errorf("%w: %w", ErrNoSpace, err)
	}
	return err
}
