package testcluster

import (
	"errors"
	"io/fs"
	"path/filepath"
)

// DiskBytes sums the sizes of the node's files. Any goroutine may call it.
func (n *Node) DiskBytes() (total int64, err error) {
	err = filepath.Walk(n.Dir, func(_ string, info fs.FileInfo, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // removed during the walk
			return nil
		}
		if err == nil && !info.IsDir() {
			total += info.Size()
		}
		return err
	})
	return total, err
}
