package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/internal/journal"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// A preservedFile receives the journal's batches of one segment.
type preservedFile struct {
	vfs.File
	from, to int64 // the file holds the byte range [from, to) of the segment
}

// errNotPreserved marks a failure that concerns only a file of an offline log.
var errNotPreserved = errors.New("save journaled batches")

func (v *logState) isCorrupt() bool    { return v.damage != nil && !v.unreadable }
func (v *logState) isUnreadable() bool { return v.unreadable }

// preserveBatches saves the journal's batches of the selected offline logs for a salvage, because the next checkpoint
// recycles what may be their only copy.
func (r *recovery) preserveBatches(from journal.From, selected func(*logState) bool) (err error) {
	corrupt := func(id LogID) bool {
		l := r.logs[id]
		return l != nil && selected(l.state)
	}
	if !r.hasBatches || !slices.ContainsFunc(r.set.sortedLogIDs(), corrupt) {
		return nil
	}
	targets := map[segmentKey]*preservedFile{}
	var files []vfs.File
	defer func() { err = errors.Join(err, closeFiles(files)) }()
	err = r.eachJournaledAppend(from, r.currentGroup.Number, func(rec journalRecord) (err error) {
		if !corrupt(rec.log) || !r.logs[rec.log].mayStillContain(rec) {
			return nil
		}
		f := targets[rec.key()]
		if f == nil || rec.pos > f.to { // the batches would leave a gap in the current file
			if f, err = r.openPreserved(rec); err != nil {
				return fmt.Errorf("%w: %w", errNotPreserved, err)
			}
			targets[rec.key()] = f
			files = append(files, f.File)
		}
		if _, err := f.WriteAt(rec.batches, rec.pos-f.from); err != nil {
			return fmt.Errorf("%w: write %s: %w", errNotPreserved, f.Name(), err)
		}
		f.to = max(f.to, rec.pos+int64(len(rec.batches)))
		return nil
	})
	if err != nil || len(files) == 0 {
		return err
	}
	assert.Reached("storage: journaled batches of a corrupt log preserved")
	if err := r.syncSegments(files); err != nil {
		return err
	}
	return syncDirs(r.set.fs, logsDir)
}

// mayStillContain reports whether the batches of a record may still be part of the log, rather than truncated or
// deleted. After a hole the later segments are unknown, so any segment counts that is not of an older generation.
func (l *replayedLog) mayStillContain(rec journalRecord) bool {
	p := l.state.segmentFor(rec.base)
	if p.seg.base == rec.base && p.seg.generation == rec.generation && rec.pos < p.size {
		return true
	}
	return l.hole != nil && rec.generation >= l.state.active.generation
}

// openPreserved opens the file for the batches of rec: their own segment if it reaches their position,
// and otherwise a separate file that is named for their first offset.
func (r *recovery) openPreserved(rec journalRecord) (*preservedFile, error) {
	f, err := r.set.fs.Open(r.set.newSegment(rec.log, rec.base, rec.generation).name())
	if err == nil {
		var size int64
		if size, err = f.Size(); err == nil && size >= rec.pos {
			return &preservedFile{File: f, to: size}, nil
		}
		err = errors.Join(err, f.Close())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	name := r.set.newSegment(rec.log, record.Batch(rec.batches).BaseOffset(), rec.generation).name()
	if f, err = openOrCreate(r.set.fs, name); err != nil {
		return nil, err
	}
	// No log refers to this file. Listing it has it removed when the log is repaired, reset or deleted.
	r.files.strayFiles[rec.log] = append(r.files.strayFiles[rec.log], name)
	return &preservedFile{File: f, from: rec.pos, to: rec.pos}, nil
}

func openOrCreate(fsys vfs.FS, name string) (vfs.File, error) {
	f, err := fsys.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = fsys.Create(name)
	}
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", name, err)
	}
	return f, nil
}
