//go:build outages && linux

package outages

import (
	"errors"
	"fmt"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

const diskBytes = 1 << 30

// disk is the mount point of a file system on a sparse image. It lies in scratch, so no fault can reach a file system
// of the machine.
type disk string

func (d disk) image() string   { return string(d) + ".img" }
func (d disk) ballast() string { return string(d) + "/ballast" }

func (d disk) create(t *testing.T, fileSystem string) {
	must(t, os.MkdirAll(string(d), 0o700))
	run(t, "truncate", "--size", fmt.Sprint(diskBytes), d.image())
	run(t, "mkfs."+fileSystem, "-q", d.image())
	if fileSystem == "ext4" {
		run(t, "tune2fs", "-m", "0", d.image()) // the nodes run as root, and could use reserved blocks
	}
	d.mount(t)
	must(t, os.RemoveAll(string(d)+"/lost+found")) // Kafka rejects it
}

func (d disk) mount(t *testing.T)   { run(t, "mount", "-o", "loop", d.image(), string(d)) }
func (d disk) unmount(t *testing.T) { run(t, "umount", string(d)) }
func (d disk) freeze(t *testing.T)  { run(t, "flock", string(d), "fsfreeze", "--freeze", string(d)) }
func (d disk) thaw(t *testing.T)    { run(t, "fsfreeze", "--unfreeze", string(d)) }

// fill gives all free space to the ballast file.
func (d disk) fill(t *testing.T) {
	f, err := os.Create(d.ballast())
	must(t, err)
	defer f.Close()
	for size, step := int64(0), int64(diskBytes); step >= 4096; {
		err := unix.Fallocate(int(f.Fd()), 0, size, step)
		if errors.Is(err, unix.ENOSPC) {
			step /= 2
			continue
		}
		must(t, err)
		size += step
	}
}

// leaveFree gives the ballast file all free space but freeBytes.
func (d disk) leaveFree(t *testing.T, freeBytes int64) {
	var stat unix.Statfs_t
	must(t, unix.Statfs(string(d), &stat))
	run(t, "fallocate", "--length", fmt.Sprint(int64(stat.Bavail)*stat.Bsize-freeBytes), d.ballast())
}

// cutPower shuts the file system down without writing its dirty pages or its journal.
func (d disk) cutPower(t *testing.T) {
	const (
		shutdown   = 0x8004587d // EXT4_IOC_SHUTDOWN and XFS_IOC_GOINGDOWN
		noLogFlush = 2
	)
	f, err := os.Open(string(d))
	must(t, err)
	defer f.Close()
	must(t, unix.IoctlSetPointerInt(int(f.Fd()), shutdown, noLogFlush))
}
