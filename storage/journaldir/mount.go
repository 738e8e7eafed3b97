package journaldir

import (
	"errors"
	"io"
	"io/fs"
	"path"
	"strings"
	"syscall"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// Config configures a Mount. A program that opens no store needs only Home and Open.
type Config struct {
	// Home is the absolute path of the data directory, without symbolic links.
	Home string
	// Open returns the files of an absolute path. The error matches fs.ErrNotExist if there is no such directory.
	Open func(path string) (vfs.FS, error)
	// VolumePath and Volume are where the journal belongs. They are zero if that is the data directory.
	VolumePath string
	Volume     vfs.FS
	// Owner and Random make up the journal's names on Volume.
	Owner  Owner
	Random func() uint64
	// Moved, if set, receives the paths of a journal that has moved.
	Moved func(from, to string)
}

// A Mount is the file system of a data directory, with its journal. Files cannot be renamed from one volume to the
// other, and SyncFiles takes no journal files. The methods that find or move the journal must not overlap with any use of
// it. They do nothing on a nil Mount.
type Mount struct {
	vfs.FS // the data directory
	cfg    Config
	at     place

	// Locate sets these.
	located   bool
	marker    *marker
	borrowed  bool
	lost      *vfs.CorruptionError
	unmounted bool // the journal is lost because the path of its volume does not exist
}

// A place is a directory that holds a journal.
type place struct {
	fs     vfs.FS
	volume string // the path of fs, or "" for the data directory
	dir    string
}

// New returns the Mount of a data directory. It does no I/O.
func New(data vfs.FS, cfg Config) *Mount {
	return &Mount{FS: data, cfg: cfg, at: place{fs: data, dir: Name}}
}

// Of returns the Mount that fsys is or caches, or nil.
func Of(fsys vfs.FS) *Mount {
	if c, ok := fsys.(*vfs.Cache); ok {
		fsys = c.Unwrap()
	}
	m, _ := fsys.(*Mount)
	return m
}

// Close closes the data directory if that is an io.Closer, as a vfs.Cache expects.
func (m *Mount) Close() error {
	if c, ok := m.FS.(io.Closer); ok {
		return c.Close()
	}
	return nil
}

// Unwrap returns the data directory.
func (m *Mount) Unwrap() vfs.FS { return m.FS }

// route returns the file system that has a name, and the name there.
func (m *Mount) route(name string) (vfs.FS, string) {
	if name != Name && !strings.HasPrefix(name, Name+"/") {
		return m.FS, name
	}
	return m.at.fs, m.at.dir + name[len(Name):]
}

// Create implements vfs.FS.
func (m *Mount) Create(name string) (vfs.File, error) {
	fsys, name := m.route(name)
	return fsys.Create(name)
}

// Open implements vfs.FS.
func (m *Mount) Open(name string) (vfs.File, error) {
	fsys, name := m.route(name)
	return fsys.Open(name)
}

// Remove implements vfs.FS.
func (m *Mount) Remove(name string) error {
	fsys, name := m.route(name)
	return fsys.Remove(name)
}

// Rename implements vfs.FS. Between volumes it fails with syscall.EXDEV.
func (m *Mount) Rename(from, to string) error {
	source, from := m.route(from)
	target, to := m.route(to)
	if m.External() && source != target {
		return &fs.PathError{Op: "rename", Path: from, Err: syscall.EXDEV}
	}
	return source.Rename(from, to)
}

// Mkdir implements vfs.FS.
func (m *Mount) Mkdir(name string) error {
	fsys, name := m.route(name)
	return fsys.Mkdir(name)
}

// List implements vfs.FS.
func (m *Mount) List(dir string) ([]string, error) {
	fsys, dir := m.route(dir)
	return fsys.List(dir)
}

// SyncDir implements vfs.FS.
func (m *Mount) SyncDir(dir string) error {
	fsys, dir := m.route(dir)
	return fsys.SyncDir(dir)
}

// PrepareOverwrite implements vfs.Overwriter for segments.
func (m *Mount) PrepareOverwrite(name string, evict bool) error {
	if o, ok := m.FS.(vfs.Overwriter); ok {
		return o.PrepareOverwrite(name, evict)
	}
	return errors.ErrUnsupported
}

// Space measures the data directory, for vfs.SpaceOf.
func (m *Mount) Space() (vfs.Space, error) { return vfs.SpaceOf(m.FS) }

// VolumeSpace measures Config.Volume, like vfs.SpaceOf.
func (m *Mount) VolumeSpace() (vfs.Space, error) {
	if m == nil {
		return vfs.Space{}, errors.ErrUnsupported
	}
	return vfs.SpaceOf(m.cfg.Volume)
}

// External reports whether the journal was found on a volume.
func (m *Mount) External() bool { return m != nil && m.at.volume != "" }

// Path returns the path of the journal, for messages.
func (m *Mount) Path() string { return m.pathOf(m.at) }

func (m *Mount) pathOf(p place) string {
	if p.volume == "" {
		return path.Join(m.cfg.Home, Name)
	}
	return path.Join(p.volume, p.dir)
}
