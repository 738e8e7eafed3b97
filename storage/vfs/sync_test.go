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
	failing := f.(*osFile).fileSyncer()
	failing.device = &failingDevice{want}
	for _, sync := range []func() error{failing.Sync, failing.Sync, f.Sync} {
		if err := sync(); !errors.Is(err, want) {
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
	full := f.(*osFile).fileSyncer()
	full.device = &failingDevice{&os.PathError{Op: "sync", Path: "f", Err: syscall.ENOSPC}}
	if err := full.Sync(); err == nil || errors.Is(err, ErrNoSpace) {
		t.Fatalf("got %v, which can be survived", err)
	}
}
