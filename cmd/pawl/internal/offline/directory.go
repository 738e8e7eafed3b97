package offline

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/broker/server/osmount"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// lockWritable is replaced by tests, which cannot mount a read-only file system.
var lockWritable = vfs.Lock

// lockDirectory locks the data directory of a stopped node, and returns its files.
func lockDirectory(dir string) (files vfs.FS, unlock func(), err error) {
	if err := requireDataDirectory(dir); err != nil {
		return nil, nil, err
	}
	lock, err := lockWritable(dir)
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return nil, nil, fmt.Errorf("%w; stop the broker first", err)
	case errors.Is(err, syscall.EROFS):
		return nil, nil, fmt.Errorf("%w; remount it read-write, or copy the directory to another disk", err)
	case err != nil:
		return nil, nil, err
	}
	files, unlock = withFileCache(osmount.New(dir, vfs.OS), lock)
	return files, unlock, nil
}

// openForReading is lockDirectory for a command that changes nothing, so the directory may be read-only.
func openForReading(dir string) (files vfs.FS, unlock func(), err error) {
	lock, err := lockForReading(dir, "stop the broker first")
	if err != nil {
		return nil, nil, err
	}
	files, unlock = withFileCache(osmount.New(dir, host.ReadOnly), lock)
	return files, unlock, nil
}

// lockForReading locks a data directory that may be read-only. The error has the advice if the
// directory is in use.
func lockForReading(dir, advice string) (io.Closer, error) {
	if err := requireDataDirectory(dir); err != nil {
		return nil, err
	}
	lock, err := lockWritable(dir)
	// Any failure other than the directory being in use may mean that it is read-only.
	if err != nil && !errors.Is(err, vfs.ErrLocked) {
		lock, err = vfs.LockReadOnly(dir)
	}
	if err != nil {
		return nil, fmt.Errorf("%w; %s", err, advice)
	}
	return lock, nil
}

// withFileCache limits the open files of fsys. unlock closes them, and releases the lock.
func withFileCache(fsys vfs.FS, lock io.Closer) (files vfs.FS, unlock func()) {
	cache := vfs.NewCache(fsys, maxOpenFiles)
	return cache, func() {
		cache.Close()
		lock.Close()
	}
}

// requireDataDirectory returns an error unless a node has used dir. Any one of the
// directory's files may be missing, including meta.properties.
func requireDataDirectory(dir string) error {
	_, err := os.Stat(filepath.Join(dir, metaFileName))
	if err == nil {
		return nil
	}
	for _, pattern := range []string{"quorum/*.journal", "journal/*.journal", "logs/*-*.*.*.log"} {
		if names, _ := fs.Glob(os.DirFS(dir), pattern); len(names) > 0 {
			return nil
		}
	}
	return fmt.Errorf("%s: not a data directory: %w", dir, withoutPath(err))
}
