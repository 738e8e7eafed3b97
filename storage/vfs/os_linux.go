package vfs

import (
	"os"
	"strconv"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"
)

const errQuota = syscall.EDQUOT

// openFile opens path, but names the os.File dir. A broker has an open file for every partition
// that it has written, and the path would be a third of that file's memory; nameOf gets it from the
// kernel instead. openFile also avoids the five system calls with which os.OpenFile tests whether a
// file can be polled.
func openFile(path string, flag int, dir string) (*os.File, error) {
	for {
		fd, err := unix.Open(path, flag|unix.O_CLOEXEC, fileMode)
		switch err {
		case nil:
			return os.NewFile(uintptr(fd), dir), nil
		case unix.EINTR:
		default:
			return nil, &os.PathError{Op: "open", Path: path, Err: err}
		}
	}
}

// nameOf returns the path of an open file, or that of its directory if /proc is unavailable.
func nameOf(f *os.File) string {
	name := f.Name()
	_ = control(f, func(fd int) error {
		path, err := os.Readlink("/proc/self/fd/" + strconv.Itoa(fd))
		if err == nil {
			name = path
		}
		return nil
	})
	return name
}

// linksAndSize returns the number of a file's names, and its size. Unlike fstat it does not ask for the file's times.
// That would make the next write update them precisely, and so dirty the inode.
func linksAndSize(f *os.File) (links int, size int64, err error) {
	const fields = unix.STATX_NLINK | unix.STATX_SIZE
	var st unix.Statx_t
	err = control(f, func(fd int) error { return unix.Statx(fd, "", unix.AT_EMPTY_PATH, fields, &st) })
	if err != nil || st.Mask&fields != fields { // an old kernel or sandbox lacks statx
		return statLinksAndSize(f)
	}
	return int(st.Nlink), int64(st.Size), nil
}

// syncData is fdatasync(2): the bytes and the size, but not the times.
func syncData(f *os.File) error {
	return control(f, unix.Fdatasync)
}

// startWriteBack begins to write the dirty pages among n bytes from pos, without waiting
// for them. An n of 0 means up to the end. The next sync reports any error.
func startWriteBack(f *os.File, pos, n int64) {
	_ = control(f, func(fd int) error {
		return unix.SyncFileRange(fd, pos, n, unix.SYNC_FILE_RANGE_WRITE)
	})
}

// writePages is startWriteBack that waits for the pages. On stacked and network file
// systems sync_file_range may do nothing, so it is trusted only on known ones.
func writePages(f *os.File, pos, n int64) error {
	return control(f, func(fd int) error {
		if !isLocalFileSystem(fd) {
			return unix.ENOTSUP
		}
		return unix.SyncFileRange(fd, pos, n, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
	})
}

// nullDevice opens /dev/null once, for the life of the process.
var nullDevice = sync.OnceValues(func() (int, error) { return unix.Open(os.DevNull, unix.O_WRONLY|unix.O_CLOEXEC, 0) })

// prefetch brings a range into the page cache by sending it to /dev/null. Unlike fadvise, that waits for the disk, and
// uses the kernel's ordinary read-ahead.
func prefetch(f *os.File, pos, n int64) error {
	null, err := nullDevice()
	if err != nil {
		return err
	}
	return control(f, func(fd int) error {
		_, err := unix.Sendfile(null, fd, &pos, int(n))
		return err
	})
}

// isLocalFileSystem reports whether a file is on ext4 or XFS, which use the page cache directly and overwrite
// blocks in place.
func isLocalFileSystem(fd int) bool {
	var fs unix.Statfs_t
	return unix.Fstatfs(fd, &fs) == nil && (fs.Type == unix.EXT4_SUPER_MAGIC || fs.Type == unix.XFS_SUPER_MAGIC)
}

// control runs a system call on f's descriptor, and retries it after EINTR.
func control(f *os.File, call func(fd int) error) error {
	conn, err := f.SyscallConn()
	if err != nil {
		return err
	}
	var callErr error
	err = conn.Control(func(fd uintptr) {
		for {
			if callErr = call(int(fd)); callErr != unix.EINTR {
				return
			}
		}
	})
	if err != nil { // Control fails only for a closed file
		return &os.PathError{Op: "sync", Path: f.Name(), Err: os.ErrClosed}
	}
	if callErr != nil {
		return &os.PathError{Op: "sync", Path: f.Name(), Err: callErr}
	}
	return nil
}
