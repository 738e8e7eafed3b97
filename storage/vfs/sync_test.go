package vfs

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

// failingDevice fails its next sync or write-back with err, once, as the kernel does.
type failingDevice struct{ err error }

func (d *failingDevice) StartWriteBack(int64, int64)       {}
func (d *failingDevice) WriteBackRange(int64, int64) error { return d.Sync() }

func (d *failingDevice) Sync() error {
	err := d.err
	d.err = nil
	return err
}

// TestFailedSyncIsToldToAll is about the kernel's way of telling of a failed
// write once: two syncs of one file must not share an error between them.
func TestFailedSyncIsToldToAll(t *testing.T) {
	f, err := OS(t.TempDir()).Create("f")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	want := errors.New("input/output error")
	f.(*osFile).device = &failingDevice{want}
	for range 3 {
		if err := f.Sync(); !errors.Is(err, want) {
			t.Fatalf("got %v", err)
		}
	}
}

func TestNoSpaceAtASyncIsAFailedSync(t *testing.T) {
	f, err := OS(t.TempDir()).Create("f")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	f.(*osFile).device = &failingDevice{&os.PathError{Op: "sync", Path: "f", Err: syscall.ENOSPC}}
	if err := f.Sync(); err == nil || errors.Is(err, ErrNoSpace) {
		t.Fatalf("got %v, which can be survived", err)
	}
}
