package vfs

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// writeBackFiles is how many files are written back at a time before a syncfs,
// so that a concurrent sync does not queue behind all of them.
const writeBackFiles = 16

// mounts holds a descriptor for each file system on which a file was opened.
// It is opened before the first write, so syncfs reports every error since.
type mounts struct {
	mu      sync.Mutex
	dirs    map[string]bool
	devices map[uint64]*os.File

	// syncing serializes syncfs and guards failed. The kernel reports an error
	// once per descriptor, so one of two concurrent calls would miss it.
	syncing sync.Mutex
	failed  error
}

// watch adds the file system of dir, which is relative to root.
func (m *mounts) watch(root, dir string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.dirs[dir] {
		return nil
	}
	f, err := os.Open(filepath.Join(root, dir))
	if err != nil {
		return err
	}
	var st unix.Stat_t
	if err := control(f, func(fd int) error { return unix.Fstat(fd, &st) }); err != nil {
		return errors.Join(err, f.Close())
	}
	if m.dirs == nil {
		m.dirs, m.devices = map[string]bool{}, map[uint64]*os.File{}
	}
	m.dirs[dir] = true
	if m.devices[uint64(st.Dev)] != nil {
		return f.Close()
	}
	m.devices[uint64(st.Dev)] = f
	return nil
}

func (m *mounts) sync() error {
	m.mu.Lock()
	devices := slices.Collect(maps.Values(m.devices))
	m.mu.Unlock()
	m.syncing.Lock()
	defer m.syncing.Unlock()
	for _, f := range devices {
		if m.failed == nil {
			m.failed = control(f, unix.Syncfs)
		}
	}
	return m.failed
}

func (m *mounts) close() (err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, f := range m.devices {
		err = errors.Join(err, f.Close())
	}
	return err
}

// syncfsReportsErrors reports whether the kernel is version 5.8 or later.
var syncfsReportsErrors = sync.OnceValue(func() bool {
	var u unix.Utsname
	if unix.Uname(&u) != nil {
		return false
	}
	var major, minor int
	_, err := fmt.Sscanf(unix.ByteSliceToString(u.Release[:]), "%d.%d", &major, &minor)
	return err == nil && (major > 5 || major == 5 && minor >= 8)
})

// syncTogether syncs open files with one syncfs.
func (s *osFS) syncTogether(files []File) (done bool, err error) {
	return true, s.syncfs(len(files), func(i int, call func(*os.File) error) error {
		if f, ok := files[i].(*osFile); ok {
			return f.named(call(f.f))
		}
		return nil
	})
}

// SyncNames implements NameSyncer.
func (s *osFS) SyncNames(names []string) error {
	switch {
	case !syncfsReportsErrors():
		return errors.ErrUnsupported
	case len(names) == 0:
		return nil
	}
	return s.syncfs(len(names), func(i int, call func(*os.File) error) error {
		path := s.path(names[i])
		f, err := openFile(path, os.O_RDONLY, path)
		if err != nil {
			return nil // write-back only paces the work; syncfs covers this file too
		}
		defer f.Close()
		return call(f)
	})
}

// syncfs writes back n files, which it reaches through with, and then syncs all
// file systems. An error from write-back counts as a failed sync, since the
// kernel may not report it again.
func (s *osFS) syncfs(n int, with func(i int, call func(*os.File) error) error) error {
	start := func(f *os.File) error {
		startWriteBack(f, 0, 0)
		return nil
	}
	return s.sync(func() error {
		for from := 0; from < n; from += writeBackFiles {
			for _, phase := range []func(*os.File) error{start, waitWriteBack} {
				for i := from; i < min(from+writeBackFiles, n); i++ {
					if err := with(i, phase); err != nil {
						return err
					}
				}
			}
		}
		return s.mounts.sync()
	})
}
