package vfs

import (
	"errors"
	"io/fs"
	"testing"
)

func TestSpaceOfOS(t *testing.T) {
	dir := t.TempDir()
	if s, err := SpaceOf(OS(dir)); err != nil || s.Free <= 0 || s.Free > s.Total {
		t.Errorf("got %+v, %v", s, err)
	}
	if _, err := SpaceOf(OS(dir + "/missing")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing directory: got %v", err)
	}
	if _, err := SpaceOf(struct{ FS }{}); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("FS without a Space method: got %v", err)
	}
}
