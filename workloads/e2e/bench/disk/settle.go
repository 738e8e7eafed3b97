//go:build linux

package disk

import (
	"context"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// A disk has settled once it has been quiet for settledAfter.
	settledAfter = 200 * time.Millisecond
	// A quiet disk completes a small sync within quietSync, and writes at most quietBytes between two of them.
	quietSync     = 20 * time.Millisecond
	quietBytes    = 1 << 20
	probeInterval = 20 * time.Millisecond
)

// Settle waits for at most limit until the disk that holds dir is quiet, and reports whether it is. Sync alone does not
// ensure that: a file system discards freed blocks later, and a hypervisor or a device has a backlog of its own.
func Settle(ctx context.Context, dir string, limit time.Duration) (settled bool, err error) {
	f, err := os.CreateTemp(dir, "probe-")
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	block := make([]byte, 4096)
	quietSince, end := time.Now(), time.Now().Add(limit)
	for time.Since(quietSince) < settledAfter {
		if ctx.Err() != nil || time.Now().After(end) {
			return false, ctx.Err()
		}
		before, _ := WrittenBytes(dir)
		time.Sleep(probeInterval)
		start := time.Now()
		_, err := f.WriteAt(block, 0)
		if err := errors.Join(err, unix.Fdatasync(int(f.Fd()))); err != nil {
			return false, err
		}
		if after, _ := WrittenBytes(dir); time.Since(start) > quietSync || after-before > quietBytes {
			quietSince = time.Now()
		}
	}
	return true, nil
}
