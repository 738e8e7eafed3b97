package vfs_test

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// recyclable returns a synced file, or skips the test if its file system does not allow reuse.
func recyclable(t *testing.T, content string) (root string, c *vfs.Cache, f vfs.File) {
	root = t.TempDir()
	c = vfs.NewCache(vfs.OS(root), 4)
	t.Cleanup(func() { c.Close() })
	newFile(t, c, "probe", "")
	if _, err := c.Recycle("probe", "probed"); errors.Is(err, errors.ErrUnsupported) {
		t.Skip("the temporary directory is on neither ext4 nor XFS")
	}
	f = newFile(t, c, "old", content)
	wantErr(t, f.Sync(), nil)
	return root, c, f
}

// A Unix socket holds the pages until they are read, as a TCP socket does until they are acknowledged.
func TestRecycleSparesBytesQueuedOnASocket(t *testing.T) {
	content := strings.Repeat("old!", 8<<10)
	_, c, f := recyclable(t, content)
	sockets, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	wantErr(t, err, nil)
	defer unix.Close(sockets[0])
	receiver := os.NewFile(uintptr(sockets[1]), "receiver")
	defer receiver.Close()
	wantErr(t, vfs.WithOSFile(f, func(file *os.File) error {
		_, err := unix.Sendfile(sockets[0], int(file.Fd()), new(int64), len(content))
		return err
	}), nil)

	// Older kernels copy the bytes, and the file may then be reused.
	if reused, err := c.Recycle("old", "new"); err == nil {
		_, err := reused.WriteAt(bytes.Repeat([]byte("new!"), len(content)/4), 0)
		wantErr(t, err, nil)
	} else {
		wantErr(t, err, vfs.ErrInUse)
		t.Log(err)
	}
	got := make([]byte, len(content))
	if _, err := io.ReadFull(receiver, got); err != nil || string(got) != content {
		t.Errorf("received %q…, %v", got[:8], err)
	}
}

func TestRecycleDetachesEarlierHandles(t *testing.T) {
	_, c, f := recyclable(t, "old")
	reused, err := c.Recycle("old", "new")
	wantErr(t, err, nil)
	if size, err := reused.Size(); size != 3 {
		t.Errorf("the new handle has %d bytes, %v", size, err)
	}
	_, err = f.ReadAt(make([]byte, 1), 0)
	wantErr(t, err, io.EOF)
}

func TestRecycleRejectsAFileWithAHardLink(t *testing.T) {
	root, c, _ := recyclable(t, "old")
	wantErr(t, os.Link(filepath.Join(root, "old"), filepath.Join(root, "backup")), nil)
	_, err := c.Recycle("old", "new")
	wantErr(t, err, vfs.ErrInUse)

	wantErr(t, c.CheckOverwrite("probed"), nil)
	wantErr(t, os.Link(filepath.Join(root, "probed"), filepath.Join(root, "later")), nil)
	wantErr(t, c.CheckOverwrite("probed"), vfs.ErrInUse)
}
