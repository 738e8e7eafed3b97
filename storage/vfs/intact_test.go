//go:build linux

package vfs_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/pawlbroker/pawl/storage/vfs"
)

func TestChangesByAnotherProgramFail(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	root, data := t.TempDir(), []byte("records")
	f, err := vfs.OS(root).Create("file")
	must(err)
	defer f.Close()
	_, err = f.WriteAt(data, 0)
	must(err)
	must(f.Truncate(4))
	if _, err := f.ReadAt(data, 0); err != io.EOF {
		t.Errorf("a read after Truncate: %v", err)
	}

	must(os.Truncate(filepath.Join(root, "file"), 0))
	if _, err := f.ReadAt(data, 0); !errors.As(err, new(*vfs.CorruptionError)) {
		t.Errorf("a read of the truncated file: %v", err)
	}
	if _, err := f.WriteAt(data, 4); err == nil {
		t.Error("a write leaves a hole")
	}
	must(os.Remove(filepath.Join(root, "file")))
	if _, err := f.WriteAt(data, 0); err == nil {
		t.Error("a write to the deleted file succeeds")
	}
}
