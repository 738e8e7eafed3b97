//go:build linux

package disk

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// A Load is plain I/O without a broker, which shows what the disk allows.
type Load struct {
	Files      int // each has a goroutine
	BlockBytes int // of each read, or of each write, which is followed by a sync
	// Read measures reading the files after they were evicted from the page cache, instead of writing them.
	Read bool
}

// Measure runs the load below parent for about d, and returns its blocks per second. A load that reads first writes
// readBytes.
func (l Load) Measure(ctx context.Context, parent string, d time.Duration, readBytes int64) (float64, error) {
	dir, err := os.MkdirTemp(parent, "disk-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir)
	write := func(f *os.File, block []byte) (int, error) {
		n, err := f.Write(block)
		return n, errors.Join(err, unix.Fdatasync(int(f.Fd())))
	}
	if !l.Read {
		end := time.Now().Add(d)
		blocks, took, err := l.transfer(ctx, dir, write, func(int) bool { return time.Now().After(end) })
		return float64(blocks) / took.Seconds(), err
	}

	atEnd := func(blocks int) bool { return int64(blocks*l.BlockBytes*l.Files) >= readBytes }
	if _, _, err := l.transfer(ctx, dir, write, atEnd); err != nil {
		return 0, err
	}
	var total int64
	var elapsed time.Duration
	for elapsed < d {
		if err := Evict(dir); err != nil {
			return 0, err
		}
		blocks, took, err := l.transfer(ctx, dir, (*os.File).Read, atEnd)
		if err != nil {
			return 0, err
		}
		total, elapsed = total+blocks, elapsed+took
	}
	return float64(total) / elapsed.Seconds(), nil
}

// transfer calls step on each file, from its start, until done accepts that file's number of blocks. It returns the
// blocks of all files.
func (l Load) transfer(ctx context.Context, dir string, step func(*os.File, []byte) (int, error), done func(blocks int) bool) (int64, time.Duration, error) {
	buffers := make([]byte, l.Files*l.BlockBytes)
	rand.Read(buffers)
	errs := make([]error, l.Files)
	var total atomic.Int64
	var group sync.WaitGroup
	start := time.Now()
	for i := range l.Files {
		group.Go(func() {
			f, err := os.OpenFile(filepath.Join(dir, fmt.Sprint(i)), os.O_RDWR|os.O_CREATE, 0o600)
			if err != nil {
				errs[i] = err
				return
			}
			defer f.Close()
			for blocks := 0; errs[i] == nil && (blocks == 0 || !done(blocks)); blocks++ {
				_, err := step(f, buffers[i*l.BlockBytes:][:l.BlockBytes])
				errs[i] = errors.Join(err, ctx.Err())
				total.Add(1)
			}
		})
	}
	group.Wait()
	return total.Load(), time.Since(start), errors.Join(errs...)
}
