// Package memdisk makes a simulated disk safe for the goroutines of a real broker.
package memdisk

import (
	"math/rand/v2"
	"sync"

	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Disk implements vfs.FS. Its operations take no time.
type Disk struct {
	mu   sync.Mutex
	disk *simdisk.Disk
}

// New returns an empty disk.
func New() *Disk { return &Disk{disk: simdisk.New()} }

func (d *Disk) lock() (unlock func()) {
	d.mu.Lock()
	return d.mu.Unlock
}

// PowerOff invalidates the open files, and loses those of the unsynced changes that rng selects.
func (d *Disk) PowerOff(rng *rand.Rand) {
	defer d.lock()()
	d.disk = d.disk.Crash(rng)
}

// Create implements vfs.FS.
func (d *Disk) Create(name string) (vfs.File, error) {
	defer d.lock()()
	return d.wrap(d.disk.Create(name))
}

// Open implements vfs.FS.
func (d *Disk) Open(name string) (vfs.File, error) {
	defer d.lock()()
	return d.wrap(d.disk.Open(name))
}

// Remove implements vfs.FS.
func (d *Disk) Remove(name string) error {
	defer d.lock()()
	return d.disk.Remove(name)
}

// Rename implements vfs.FS.
func (d *Disk) Rename(from, to string) error {
	defer d.lock()()
	return d.disk.Rename(from, to)
}

// Mkdir implements vfs.FS.
func (d *Disk) Mkdir(name string) error {
	defer d.lock()()
	return d.disk.Mkdir(name)
}

// List implements vfs.FS.
func (d *Disk) List(dir string) ([]string, error) {
	defer d.lock()()
	return d.disk.List(dir)
}

// SyncDir implements vfs.FS.
func (d *Disk) SyncDir(dir string) error {
	defer d.lock()()
	return d.disk.SyncDir(dir)
}

// SyncFiles implements vfs.FS.
func (d *Disk) SyncFiles(files []vfs.File) error {
	for _, f := range files {
		if err := f.Sync(); err != nil {
			return err
		}
	}
	return nil
}

func (d *Disk) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return file{d, f}, nil
}

type file struct {
	disk *Disk
	file vfs.File
}

func (f file) Name() string { return f.file.Name() }

func (f file) ReadAt(p []byte, off int64) (int, error) {
	defer f.disk.lock()()
	return f.file.ReadAt(p, off)
}

func (f file) WriteAt(p []byte, off int64) (int, error) {
	defer f.disk.lock()()
	return f.file.WriteAt(p, off)
}

func (f file) Truncate(size int64) error {
	defer f.disk.lock()()
	return f.file.Truncate(size)
}

// WriteBack implements vfs.WriteBacker, so that closing a file does not sync it.
func (f file) WriteBack() error { return nil }

func (f file) Sync() error {
	defer f.disk.lock()()
	return f.file.Sync()
}

func (f file) Size() (int64, error) {
	defer f.disk.lock()()
	return f.file.Size()
}

func (f file) Close() error {
	defer f.disk.lock()()
	return f.file.Close()
}
