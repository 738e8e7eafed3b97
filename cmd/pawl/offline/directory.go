package offline

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// lockDirectory locks the data directory of a stopped node, and returns its files.
func lockDirectory(dir string) (files vfs.FS, unlock func(), err error) {
	if err := requireDataDirectory(dir); err != nil {
		return nil, nil, err
	}
	lock, err := vfs.Lock(dir)
	if err != nil {
		return nil, nil, fmt.Errorf("%w; stop the broker first", err)
	}
	cache := vfs.NewCache(vfs.OS(dir), maxOpenFiles)
	return cache, func() {
		cache.Close()
		lock.Close()
	}, nil
}

// requireDataDirectory returns an error unless a node has used dir. Any one of the
// directory's files may be missing, including meta.properties.
func requireDataDirectory(dir string) error {
	_, err := os.Stat(filepath.Join(dir, metaName))
	if err == nil {
		return nil
	}
	for _, pattern := range []string{"quorum/*.journal", "journal/*.journal", "logs/*-*.*.*.log"} {
		if names, _ := fs.Glob(os.DirFS(dir), pattern); len(names) > 0 {
			return nil
		}
	}
	return fmt.Errorf("%s: not a data directory: %w", dir, reason(err))
}
