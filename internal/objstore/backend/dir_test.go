package backend

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/internal/objstore"
)

// A Delete removes empty directories, which a concurrent Put may be about to use.
func TestConcurrentWritersLeaveNoFiles(t *testing.T) {
	s := dirStore{ctx: t.Context(), root: t.TempDir()}
	var writers sync.WaitGroup
	for i := range 3 {
		writers.Go(func() {
			key := fmt.Sprintf("a/b/%d", i)
			for range 30 {
				if err := objstore.PutBytes(s, key, []byte("x")); err != nil {
					t.Error(err)
				}
				if err := s.Delete(key); err != nil {
					t.Error(err)
				}
			}
		})
	}
	writers.Wait()
	if left, _ := filepath.Glob(s.root + "/*/*"); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}

func TestALinkedDirectoryIsListedAndKept(t *testing.T) {
	s := dirStore{ctx: t.Context(), root: t.TempDir(), cursors: new(dirCursors)}
	err := errors.Join(os.Symlink(t.TempDir(), s.path("a")), objstore.PutBytes(s, "a/1", nil), objstore.PutBytes(s, "a/2", nil))
	if err != nil || s.Delete("a/1") == nil {
		t.Fatal("want the deletion alone to fail:", err)
	}
	if page, err := s.List("", ""); err != nil || len(page.Objects) != 2 {
		t.Errorf("got %v, %v, want both objects", page, err)
	}
}

func TestPutRemovesAbandonedFiles(t *testing.T) {
	s := dirStore{ctx: t.Context(), root: t.TempDir()}
	abandoned, inUse := s.path(tempDir+"/old"), s.path(tempDir+"/new")
	os.Mkdir(s.path(tempDir), 0o750)
	os.WriteFile(abandoned, nil, 0o640)
	os.WriteFile(inUse, nil, 0o640)
	os.Chtimes(abandoned, time.Time{}, time.Now().Add(-2*abandonedAfter))
	if err := objstore.PutBytes(s, "a", nil); err != nil {
		t.Fatal(err)
	}
	if left, _ := filepath.Glob(s.path(tempDir + "/*")); len(left) != 1 || left[0] != inUse {
		t.Errorf("temporary files: %v", left)
	}
	if objects, err := objstore.ListAll(s, ""); len(objects) != 1 || err != nil {
		t.Errorf("listed %v, %v", objects, err)
	}
}

func TestBareMountPointIsLeftAlone(t *testing.T) {
	root := t.TempDir()
	s := objstore.RequireMarker(dirStore{ctx: t.Context(), root: root}, "owners/a/1")
	for operation, err := range requestAll(s) {
		if !errors.Is(err, objstore.ErrWrongStore) {
			t.Errorf("%s: %v", operation, err)
		}
	}
	if files, _ := os.ReadDir(root); len(files) > 0 {
		t.Errorf("the mount point has %v", files)
	}
}

func TestDirectoriesInheritGroupAccess(t *testing.T) {
	for mode, want := range map[os.FileMode]os.FileMode{os.ModeSetgid | 0o775: os.ModeSetgid | 0o020, 0o777: 0} {
		s := dirStore{ctx: t.Context(), root: t.TempDir()}
		if err := errors.Join(os.Chmod(s.root, mode), objstore.PutBytes(s, "a/b/c", nil)); err != nil {
			t.Fatal(err)
		}
		for _, dir := range []string{tempDir, "a", "a/b"} {
			if info, err := os.Stat(s.path(dir)); err != nil || info.Mode()&(os.ModeSetgid|0o027) != want {
				t.Errorf("%s in a root of mode %v: %v, %v", dir, mode, info, err)
			}
		}
	}
}

func TestListingReadsADirectoryOnce(t *testing.T) {
	s := dirStore{ctx: t.Context(), root: t.TempDir(), cursors: new(dirCursors)}
	create := func(key string) {
		if err := os.WriteFile(s.path(key), nil, 0o640); err != nil {
			t.Fatal(err)
		}
	}
	wantPage := func(token string, objects int) (next string) {
		t.Helper()
		page, err := s.List("", token)
		if err != nil || len(page.Objects) != objects {
			t.Fatalf("got %d objects, want %d: %v", len(page.Objects), objects, err)
		}
		return page.Next
	}
	for i := range objstore.MaxPageObjects + 1 {
		create(fmt.Sprint(i))
	}
	older := wantPage("", objstore.MaxPageObjects)
	create("late")
	newer := wantPage("", objstore.MaxPageObjects)
	wantPage(newer, 2)
	wantPage(older, 1)
	wantPage(older, 2) // a repeated request has no cursor
	for range maxDirCursors + 1 {
		wantPage("", objstore.MaxPageObjects)
	}
	if n := len(s.cursors.saved); n != maxDirCursors {
		t.Errorf("%d abandoned cursors are kept", n)
	}
}

func TestOnlyASharedRootLetsTheGroupReadFiles(t *testing.T) {
	for mode, want := range map[os.FileMode]os.FileMode{os.ModeSetgid | 0o770: 0o640, os.ModeSetgid | 0o750: 0o600, 0o777: 0o600} {
		s := dirStore{ctx: t.Context(), root: t.TempDir()}
		if err := errors.Join(os.Chmod(s.root, mode), objstore.PutBytes(s, "a/b", nil)); err != nil {
			t.Fatal(err)
		}
		info, err := os.Stat(s.path("a/b"))
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode() != want {
			t.Errorf("below a root with mode %v a file has %v, want %v", mode, info.Mode(), want)
		}
	}
}
