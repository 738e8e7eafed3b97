package offline

import (
	"io"
	"io/fs"
	"syscall"
	"testing"
)

// FailLocksAsReadOnly makes locking fail as on a read-only file system, until the test ends.
func FailLocksAsReadOnly(t *testing.T) {
	original := lockWritable
	t.Cleanup(func() { lockWritable = original })
	lockWritable = func(dir string) (io.Closer, error) {
		return nil, &fs.PathError{Op: "open", Path: dir + "/.lock", Err: syscall.EROFS}
	}
}
