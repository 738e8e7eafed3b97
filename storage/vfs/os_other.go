//go:build !linux

package vfs

import (
	"errors"
	"os"
)

// openFile opens a file. The third argument is used only on Linux.
func openFile(path string, flag int, _ string) (*os.File, error) {
	return os.OpenFile(path, flag, fileMode)
}

func nameOf(f *os.File) string { return f.Name() }

func linksAndSize(f *os.File) (links int, size int64, err error) { return statLinksAndSize(f) }

// syncData uses the strongest sync there is: on Darwin that is F_FULLFSYNC.
func syncData(f *os.File) error { return f.Sync() }

// startWriteBack does nothing. Like writePages and readDirect, it needs Linux.
func startWriteBack(*os.File, int64, int64) {}

func writePages(*os.File, int64, int64) error { return errors.ErrUnsupported }

func readDirect(*os.File, []byte, int64) (int, error) { return 0, errors.ErrUnsupported }

func prefetch(*os.File, int64, int64) error { return errors.ErrUnsupported }
