package vfs

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestLockRespectsFcntlLocks(t *testing.T) {
	root := t.TempDir()
	f, err := os.Create(filepath.Join(root, lockName))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	// An open file description lock conflicts even within one process.
	if err := unix.FcntlFlock(f.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: unix.F_WRLCK}); err != nil {
		t.Fatal(err)
	}
	if _, err := Lock(root); !errors.Is(err, ErrLocked) || !strings.Contains(err.Error(), "Kafka") {
		t.Errorf("got %v, want ErrLocked", err)
	}
	if data, err := os.ReadFile(f.Name()); err != nil || len(data) != 0 {
		t.Errorf("the lock file now holds %q, %v", data, err)
	}
}

func TestLockRejectsAHardLinkedCopy(t *testing.T) {
	original, linked := t.TempDir(), t.TempDir()
	if err := errors.Join(os.WriteFile(original+"/.lock", nil, 0o600), os.Link(original+"/.lock", linked+"/.lock")); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{original, linked} {
		if _, err := Lock(dir); !errors.Is(err, ErrHardLinked) {
			t.Errorf("%s: %v", dir, err)
		}
	}
	copied := t.TempDir()
	if err := errors.Join(os.CopyFS(copied, os.DirFS(linked)), os.RemoveAll(linked)); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{original, copied} {
		lock, err := Lock(dir)
		if err != nil {
			t.Fatal(err)
		}
		lock.Close()
	}
}

func TestLockRejectsACopyWithASymbolicLink(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, step := range []struct {
		before, dir string
		rejected    bool
	}{
		{"mkdir original disk && ln -s $PWD/disk original/logs", "original", false},
		{"cp -a original copy", "copy", true},
		{"ln -s original alias", "alias", false},
		{"cp -aL original full", "full", false},
		{"mkdir partial && ln -s ../full/logs partial/logs", "partial", true},
		{"mv original moved", "moved", false},
		{"", "copy", true},
	} {
		if out, err := exec.Command("sh", "-c", step.before).CombinedOutput(); err != nil {
			t.Fatalf("%s: %s", step.before, out)
		}
		lock, err := Lock(step.dir)
		if (err != nil) != step.rejected {
			t.Errorf("%+v: %v", step, err)
		}
		if err == nil {
			lock.Close()
		}
	}
}
