package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"sync"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// A volume is what all goroutines and segments of a store share.
type volume struct {
	fs            vfs.FS
	indexInterval int64 // minimum bytes per index entry; fixed once the checkpoint is loaded

	mu       sync.Mutex
	fatalErr error // the first one; guarded by mu
}

// fail makes the store reject all further operations, unless err is nil, and returns err. After a
// failed write or sync the contents of the files are unknown, and a successful retry would not
// prove otherwise.
func (v *volume) fail(err error) error {
	if err == nil {
		return nil
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.fatalErr == nil {
		assert.Reached("storage: store failed permanently")
		v.fatalErr = err
	}
	return err
}

// failUnlessFull calls fail unless err is ErrNoSpace, which the store survives.
func (v *volume) failUnlessFull(err error) error {
	if errors.Is(err, ErrNoSpace) {
		return err
	}
	return v.fail(err)
}

// checkUsable returns an error if the store has failed or is closed.
func (v *volume) checkUsable() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.fatalErr != nil {
		return fmt.Errorf("store closed after an error: %w", v.fatalErr)
	}
	return nil
}

// removeFiles removes files, ignoring those that do not exist.
func (v *volume) removeFiles(names []string) error {
	for _, name := range names {
		if err := v.fs.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	return nil
}

// newSegment returns a segment without creating or opening its files.
func (v *volume) newSegment(id LogID, base record.Offset, generation uint32) *segment {
	return &segment{volume: v, log: id, base: base, generation: generation}
}
