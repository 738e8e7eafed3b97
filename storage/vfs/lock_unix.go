//go:build linux || darwin || freebsd || netbsd || openbsd || dragonfly

package vfs

import (
	"errors"
	"os"
	"syscall"
)

// lockFile takes an exclusive flock(2), which the kernel gives back when the
// process dies. On Linux flock does not see fcntl locks, which Apache Kafka takes
// on a file of the same name, so those are tested first.
func lockFile(f *os.File) error {
	probe := syscall.Flock_t{Type: syscall.F_WRLCK}
	if syscall.FcntlFlock(f.Fd(), syscall.F_GETLK, &probe) == nil && probe.Type != syscall.F_UNLCK {
		return ErrLocked
	}
	err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return ErrLocked
	}
	return err
}

// linkCount returns how many names a file has.
func linkCount(st os.FileInfo) int { return int(st.Sys().(*syscall.Stat_t).Nlink) }
