// Package wsl rejects what cannot run on Windows, where pawl can neither lock nor sync a directory.
package wsl

import (
	"fmt"
	"runtime"
)

// GOOS is the operating system. Tests replace it.
var GOOS = runtime.GOOS

// Require returns an error on Windows, which says that the feature needs the Windows Subsystem for Linux.
func Require(feature string) error {
	if GOOS != "windows" {
		return nil
	}
	return fmt.Errorf("%s is not supported on Windows; use WSL 2 or a Linux container", feature)
}
