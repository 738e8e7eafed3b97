//go:build linux

// Package disk measures the limits of a disk and controls the page cache of a
// directory.
package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Sync writes the dirty pages of the file system that holds dir.
func Sync(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return os.NewSyscallError("syncfs", unix.Syncfs(int(f.Fd())))
}

// WrittenBytes returns how much has been written to the block devices that hold dirs,
// by any process. It reports false for a file system without one, such as tmpfs.
// A process's own counter is no substitute: it counts a whole folio for each write.
func WrittenBytes(dirs ...string) (total int64, ok bool) {
	counted := map[uint64]bool{}
	for _, dir := range dirs {
		var stat unix.Stat_t
		if err := unix.Stat(dir, &stat); err != nil {
			return 0, false
		}
		device := uint64(stat.Dev)
		written, ok := writtenTo(device)
		if !ok {
			return 0, false
		}
		if !counted[device] {
			counted[device] = true
			total += written
		}
	}
	return total, true
}

func writtenTo(device uint64) (int64, bool) {
	const sectorsWrittenField, sectorBytes = 6, 512
	text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(device), unix.Minor(device)))
	fields := strings.Fields(string(text))
	if err != nil || len(fields) <= sectorsWrittenField {
		return 0, false
	}
	sectors, err := strconv.ParseInt(fields[sectorsWrittenField], 10, 64)
	return sectors * sectorBytes, err == nil
}

// Evict drops the files below dir from the page cache. Dirty and memory-mapped pages
// stay, so call Sync first.
func Evict(dir string) error {
	return Walk(dir, func(path string) error {
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		return os.NewSyscallError("fadvise", unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
	})
}

// Walk visits the regular files below dir, which a broker may be deleting meanwhile.
func Walk(dir string, visit func(path string) error) error {
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			err = visit(path)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}
