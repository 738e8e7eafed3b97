package vfs_test

import (
	"bytes"
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// pages reports a file's state in the page cache.
func pages(t *testing.T, f vfs.File) (stat unix.Cachestat_t) {
	fd := f.(vfs.OSFile).OSFile().Fd()
	var fs unix.Statfs_t
	if unix.Fstatfs(int(fd), &fs) != nil || fs.Type != unix.EXT4_SUPER_MAGIC && fs.Type != unix.XFS_SUPER_MAGIC ||
		unix.Cachestat(uint(fd), &unix.CachestatRange{}, &stat, 0) != nil {
		t.Skip("needs ext4 or XFS, and the cachestat of Linux 6.5")
	}
	return stat
}

func TestSyncFilesWritesOnlyItsOwnFiles(t *testing.T) {
	for range 10 { // the kernel or another program may write the other file
		disk := vfs.OS(t.TempDir())
		var files []vfs.File
		for i := range 40 {
			files = append(files, newFile(t, disk, fmt.Sprint(i), "x"))
			defer files[i].Close()
		}
		other, own := files[0], files[1:]
		wantErr(t, disk.SyncFiles(own), nil)
		for _, f := range own {
			if stat := pages(t, f); stat.Dirty+stat.Writeback > 0 {
				t.Fatalf("%s after the sync: %+v", f.Name(), stat)
			}
		}
		if pages(t, other).Dirty > 0 {
			return
		}
	}
	t.Error("every sync wrote another file's pages")
}

func TestUncachedReadLeavesPageCacheEmpty(t *testing.T) {
	f := newFile(t, vfs.OS(t.TempDir()), "f", strings.Repeat("x", 100_000))
	defer f.Close()
	wantErr(t, f.Sync(), nil)
	wantErr(t, vfs.WithOSFile(f, func(f *os.File) error { return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) }), nil)
	before := pages(t, f).Cache
	_, err := vfs.Uncached(f).ReadAt(make([]byte, 99_999), 1)
	if after := pages(t, f).Cache; err != nil || after > before {
		t.Errorf("%d cached pages before, %d after: %v", before, after, err)
	}
}

func TestUncachedReadMatchesReadAt(t *testing.T) {
	f := newFile(t, vfs.OS(t.TempDir()), "f", strings.Repeat("0123456", 2000))
	defer f.Close()
	rapid.Check(t, func(t *rapid.T) {
		off, size := rapid.Int64Range(0, 17_000).Draw(t, "offset"), rapid.IntRange(0, 17_000).Draw(t, "size")
		got, want := make([]byte, size), make([]byte, size)
		n, err := vfs.Uncached(f).ReadAt(got, off)
		if m, plainErr := f.ReadAt(want, off); err != plainErr || !bytes.Equal(got[:n], want[:m]) {
			t.Fatalf("%d bytes, %v; want %d, %v", n, err, m, plainErr)
		}
	})
}
