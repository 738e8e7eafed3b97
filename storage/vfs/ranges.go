package vfs

// This file moves ranges of a file between the page cache and the device, on behalf of a caller that knows when that
// pays. None of it makes anything durable, and each function does nothing where the system lacks it.

import (
	"errors"
	"os"
)

// Prefetch brings n bytes of f from pos into the page cache, and waits for them. It ignores errors, which the
// caller's own read will meet.
func Prefetch(f File, pos, n int64) {
	_ = withOSFile(f, func(file *os.File) error { return prefetch(file, pos, n) })
}

// StartWriteBack begins to write n bytes of f from pos to the device. The next sync reports any error.
func StartWriteBack(f File, pos, n int64) {
	_ = withSyncer(f, func(s fileSyncer) error {
		s.device.StartWriteBack(pos, n)
		return nil
	})
}

// WriteBackRange writes n bytes of f from pos to the device, and waits for them. An error counts as a failed sync.
func WriteBackRange(f File, pos, n int64) error {
	err := withSyncer(f, func(s fileSyncer) error { return s.writeBackRange(pos, n) })
	if errors.Is(err, errors.ErrUnsupported) || err == errRemoved {
		return nil
	}
	return err
}

// withSyncer calls use with the fileSyncer behind f.
func withSyncer(f File, use func(fileSyncer) error) error {
	switch f := f.(type) {
	case syncedFile:
		return use(f.fileSyncer())
	case *budgetFile:
		return withSyncer(f.File, use)
	case *handle:
		return f.use(readAccess, func(inner File) error { return withSyncer(inner, use) })
	}
	return errors.ErrUnsupported
}
