//go:build !linux

package vfs

import (
	"errors"
	"os"
)

// openFile opens a file; dir is for systems that can tell a file's name.
func openFile(path string, flag int, _ string) (*os.File, error) {
	return os.OpenFile(path, flag, 0o644)
}

func nameOf(f *os.File) string { return f.Name() }

// syncData uses the strongest sync there is: on Darwin that is F_FULLFSYNC.
func syncData(f *os.File) error { return f.Sync() }

// startWriteBack has no portable form.
func startWriteBack(*os.File, int64, int64) {}

func writePages(*os.File, int64, int64) error { return errors.ErrUnsupported }

func readDirect(*os.File, []byte, int64) (int, error) { return 0, errors.ErrUnsupported }
