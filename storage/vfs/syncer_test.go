package vfs

import (
	"errors"
	"os"
	"strconv"
	"sync"
	"testing"
)

// writtenFiles creates files of the given sizes and syncs none.
func writtenFiles(t *testing.T, sizes ...int64) (*osFS, []File) {
	t.Helper()
	fsys := OS(t.TempDir()).(*osFS)
	var files []File
	for i, size := range sizes {
		f, err := fsys.Create(strconv.Itoa(i))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		if _, err := f.WriteAt(make([]byte, size), 0); err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	return fsys, files
}

func TestPacedSyncCoversEveryFileWhileOneGrows(t *testing.T) {
	fsys, files := writtenFiles(t, 1, osSyncLimits.BacklogBytes, osSyncLimits.StepBytes, osSyncLimits.StepBytes+1)
	var appender sync.WaitGroup
	defer appender.Wait()
	appender.Go(func() {
		for i := range int64(4) {
			if _, err := files[1].WriteAt(make([]byte, osSyncLimits.StepBytes), osSyncLimits.BacklogBytes+i*osSyncLimits.StepBytes); err != nil {
				t.Error(err)
			}
		}
	})
	if err := fsys.SyncFiles(files); err != nil {
		t.Fatal(err)
	}
	for i, f := range files {
		if n := f.(*osFile).syncsBegun.Load(); n != 1 {
			t.Errorf("file %d was synced %d times, want once", i, n)
		}
	}
}

func TestOnlyLargeBacklogsArePaced(t *testing.T) {
	fsys, files := writtenFiles(t, 1, osSyncLimits.BacklogBytes-1, 1)
	if rest, err := fsys.newPace(files[:2]).syncBacklogs(files[:2]); err != nil || len(rest) != 2 {
		t.Errorf("at the limit %d files are left, want 2: %v", len(rest), err)
	}
	if rest, err := fsys.newPace(files).syncBacklogs(files); err != nil || len(rest) != 2 || rest[0] != files[0] || rest[1] != files[2] {
		t.Errorf("above the limit %v are left, want the small files: %v", rest, err)
	}
}

func TestFailedPacedSyncFailsLaterSyncs(t *testing.T) {
	fsys, files := writtenFiles(t, osSyncLimits.BacklogBytes+1, 1)
	files[0].Close()
	if err := fsys.SyncFiles(files); !errors.Is(err, os.ErrClosed) {
		t.Fatalf("got %v, want ErrClosed", err)
	}
	if err := files[1].Sync(); err == nil {
		t.Error("a later sync succeeded")
	}
}

func TestManyEqualBacklogsAreNotPaced(t *testing.T) {
	fsys, files := writtenFiles(t, make([]int64, osSyncLimits.PacedFiles+1)...)
	for _, f := range files {
		f.(*osFile).backlog.Store(2 * osSyncLimits.StepBytes)
	}
	if rest, err := fsys.newPace(files).syncBacklogs(files); err != nil || len(rest) != len(files) {
		t.Errorf("%d of %d files are left, want all: %v", len(rest), len(files), err)
	}
}
