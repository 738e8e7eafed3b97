package vfs

import (
	"errors"
	"io/fs"
	"testing"

	"golang.org/x/sys/unix"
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

// The test imitates XFS with fallocate, so that it needs no mount.
func TestBlocksBeyondTheEndOfAnOpenFileAreReclaimable(t *testing.T) {
	const mib = 1 << 20
	fsys := OS(t.TempDir()).(*osFS)
	expect := func(when string, wantMiB int64) {
		t.Helper()
		got := fsys.preallocations.reclaimableBytes(&unix.Statfs_t{Type: unix.XFS_SUPER_MAGIC, Frsize: 4096})
		if got/mib != wantMiB {
			t.Errorf("%s: %d bytes, want %d MiB", when, got, wantMiB)
		}
	}
	expect("without files", 0)
	f, err := fsys.Create("segment")
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Fallocate(int(f.(OSFile).OSFile().Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, 8*mib); err != nil {
		t.Skipf("the file system cannot preallocate: %v", err)
	}
	for i := range int64(2) {
		if _, err := f.WriteAt(make([]byte, mib), i*mib); err != nil {
			t.Fatal(err)
		}
		expect("after a write", 7-i)
	}
	f.Close()
	for range fsys.preallocations.files.Range {
		t.Error("a closed file is still tracked")
	}
}
