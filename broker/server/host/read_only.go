package host

import (
	"os"
	"path/filepath"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// ReadOnly returns the files of the directory root, and opens them without write permission. Only
// Open and List are meant to be used.
func ReadOnly(root string) vfs.FS { return readOnlyFS{vfs.OS(root), root} }

type readOnlyFS struct {
	vfs.FS
	root string
}

func (r readOnlyFS) Open(name string) (vfs.File, error) {
	f, err := os.Open(filepath.Join(r.root, name))
	if err != nil {
		return nil, err
	}
	return readOnlyFile{f}, nil
}

type readOnlyFile struct{ *os.File }

func (f readOnlyFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
