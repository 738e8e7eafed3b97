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
	"time"

	"golang.org/x/sys/unix"
)

const blockBytes = 1 << 20

// ioMethod is one way to write a set of files, sync them and read them back.
type ioMethod struct {
	name          string
	files         int  // each has a goroutine
	direct        bool // O_DIRECT
	blocksPerSync int  // between syncs; 0 syncs only at the end
}

var ioMethods = []ioMethod{
	{name: "1 file, buffered, one sync", files: 1},
	{name: "4 files, buffered, a sync per 1 MiB", files: 4, blocksPerSync: 1},
	{name: "8 files, buffered, a sync per 4 MiB", files: 8, blocksPerSync: 4},
	{name: "8 files, O_DIRECT, one sync", files: 8, direct: true},
}

// Limits returns the MB/s of each method for writing and syncing totalBytes below
// dir, and for reading them without the page cache. O_DIRECT is left out where the
// file system rejects it.
func Limits(ctx context.Context, dir string, totalBytes int64) (write, read map[string]float64, err error) {
	write, read = map[string]float64{}, map[string]float64{}
	for _, m := range ioMethods {
		writeRate, readRate, err := m.measure(ctx, dir, max(int(totalBytes/blockBytes)/m.files, 1))
		if m.direct && errors.Is(err, unix.EINVAL) {
			continue
		}
		if err != nil {
			return nil, nil, fmt.Errorf("measure the disk (%s): %w", m.name, err)
		}
		write[m.name] = writeRate
		read[m.name] = readRate
	}
	return write, read, nil
}

// measure writes the given number of blocks to each file, evicts them from the page cache and reads them
// back. It returns both rates in MB/s.
func (m ioMethod) measure(ctx context.Context, parent string, blocks int) (write, read float64, err error) {
	dir, err := os.MkdirTemp(parent, "disk-")
	if err != nil {
		return 0, 0, err
	}
	defer os.RemoveAll(dir)
	if err := Sync(dir); err != nil {
		return 0, 0, err
	}
	write, err = m.transfer(ctx, dir, blocks, func(f *os.File, block []byte, number int) error {
		if _, err := f.Write(block); err != nil {
			return err
		}
		syncDue := m.blocksPerSync > 0 && number%m.blocksPerSync == 0
		if syncDue || number == blocks {
			return unix.Fdatasync(int(f.Fd()))
		}
		return nil
	})
	if err != nil {
		return 0, 0, err
	}
	if err := Evict(dir); err != nil {
		return 0, 0, err
	}
	read, err = m.transfer(ctx, dir, blocks, func(f *os.File, block []byte, _ int) error {
		_, err := f.Read(block)
		return err
	})
	return write, read, err
}

// transfer calls step for blocks 1 to blocks of every file and returns the MB/s.
func (m ioMethod) transfer(ctx context.Context, dir string, blocks int, step func(f *os.File, block []byte, number int) error) (float64, error) {
	flags := os.O_RDWR | os.O_CREATE
	if m.direct {
		flags |= unix.O_DIRECT
	}
	// A mapping is aligned, as O_DIRECT requires.
	buffers, err := unix.Mmap(-1, 0, m.files*blockBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return 0, err
	}
	defer unix.Munmap(buffers)
	rand.Read(buffers)

	errs := make([]error, m.files)
	var group sync.WaitGroup
	start := time.Now()
	for i := range m.files {
		group.Go(func() {
			f, err := os.OpenFile(filepath.Join(dir, fmt.Sprint(i)), flags, 0o600)
			if err != nil {
				errs[i] = err
				return
			}
			defer f.Close()
			block := buffers[i*blockBytes : (i+1)*blockBytes]
			for number := 1; number <= blocks && errs[i] == nil; number++ {
				errs[i] = errors.Join(step(f, block, number), ctx.Err())
			}
		})
	}
	group.Wait()
	megabytes := float64(m.files*blocks) * blockBytes / 1e6
	return megabytes / time.Since(start).Seconds(), errors.Join(errs...)
}
