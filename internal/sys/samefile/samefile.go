// Package samefile lets a command reject an output file that would overwrite another of its files.
package samefile

import (
	"os"
	"path/filepath"
)

// Is reports whether two paths name one regular file, which need not exist yet. An empty path names none.
func Is(a, b string) bool {
	if a == "" || b == "" {
		return false
	}
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	if errA == nil && errB == nil {
		return infoA.Mode().IsRegular() && os.SameFile(infoA, infoB)
	}
	a, errA = filepath.Abs(a)
	b, errB = filepath.Abs(b)
	return errA == nil && errB == nil && a == b
}
