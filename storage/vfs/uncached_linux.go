package vfs

import (
	"errors"
	"io"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// directAlignment is a multiple of the usual logical block sizes.
const directAlignment = 4096

// readDirect is ReadAt with O_DIRECT. The kernel first writes the range's dirty pages. It returns
// errors.ErrUnsupported if the file cannot be read that way, and the caller then reads it normally.
func readDirect(f *os.File, p []byte, off int64) (int, error) {
	// Reopen the file through /proc, since setting O_DIRECT on f would affect its other users.
	var direct int
	err := control(f, func(fd int) (err error) {
		direct, err = unix.Open("/proc/self/fd/"+strconv.Itoa(fd), unix.O_RDONLY|unix.O_DIRECT|unix.O_CLOEXEC, 0)
		return err
	})
	if err != nil {
		return 0, errors.ErrUnsupported
	}
	defer unix.Close(direct)
	// O_DIRECT needs an aligned position, length and buffer. So read whole blocks into page-aligned
	// memory from mmap, and skip the bytes before off.
	skip := int(off % directAlignment)
	size := (skip + len(p) + directAlignment - 1) / directAlignment * directAlignment
	aligned, err := unix.Mmap(-1, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		return 0, errors.ErrUnsupported
	}
	defer unix.Munmap(aligned)
	for got := 0; got < skip+len(p); {
		n, err := unix.Pread(direct, aligned[got:], off-int64(skip)+int64(got))
		switch {
		case err == unix.EINTR:
		case err == unix.EINVAL: // the device has larger blocks, or a short read has left got unaligned
			return 0, errors.ErrUnsupported
		case err != nil:
			return 0, &os.PathError{Op: "read", Path: nameOf(f), Err: err}
		case n == 0:
			return copy(p, aligned[min(skip, got):got]), io.EOF
		default:
			got += n
		}
	}
	return copy(p, aligned[skip:]), nil
}
