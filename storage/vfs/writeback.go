package vfs

import "errors"

// WriteBacker is implemented by a File that can be closed safely without a sync.
//
// Closing a file with unwritten pages and syncing it after a reopen is not safe. The
// kernel records a failed background write in the inode, and may drop the inode and the
// error once no descriptor refers to it; fsync then succeeds although data was lost.
// A Cache therefore writes a file back before evicting it, or else syncs it, which also
// costs a journal commit and a device flush. If that fails, every later sync fails.
type WriteBacker interface {
	// WriteBack waits until the device has accepted all earlier writes. It makes nothing
	// durable. Any error but errors.ErrUnsupported counts as a failed sync.
	WriteBack() error
}

// RangeWriteBacker is the system calls that make the data of one file durable. A range is n bytes from pos,
// or up to the end of the file if n is 0. A failed write is reported once, to either Sync or WriteBackRange.
type RangeWriteBacker interface {
	Sync() error
	// StartWriteBack begins to write the dirty pages of a range, and does not wait for them.
	StartWriteBack(pos, n int64)
	// WriteBackRange writes the dirty pages of a range and waits for them. It makes nothing durable, and
	// may return errors.ErrUnsupported.
	WriteBackRange(pos, n int64) error
}

// writeBack waits for f's earlier writes and returns their errors. It uses WriteBack if f supports it,
// and otherwise the more expensive Sync.
func writeBack(f File) error {
	if w, ok := f.(WriteBacker); ok {
		if err := w.WriteBack(); !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	return f.Sync()
}
