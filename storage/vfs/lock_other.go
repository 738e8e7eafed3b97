//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly)

package vfs

import "os"

// lockFile does nothing, because this system has no lock that is released when the process ends.
// Two processes can therefore open the same directory.
func lockFile(*os.File) error { return nil }

func linkCount(os.FileInfo) int { return 1 }
