package storage

// This file is a step of recovery. The journal may hold the only copy of a log's newest batches, and
// recovery normally writes them to their segments. It skips a corrupt log, so the next checkpoint, which
// recycles the journal, would destroy those batches. They are saved here instead, so that `pawl recover
// logs`, which rebuilds logs from the files that remain, can still find them.

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/journal"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// A preservedFile receives the journal's batches of one segment.
type preservedFile struct {
	vfs.File
	from, to int64 // the file holds the byte range [from, to) of the segment
}

// errReplayEnd ends a scan of the journal after the groups that were replayed.
var errReplayEnd = errors.New("end of the replayed groups")

// errNotPreserved marks a failure that concerns only a file of an offline log.
var errNotPreserved = errors.New("save journaled batches")

func (v *logState) isCorrupt() bool    { return v.damage != nil && !v.unreadable }
func (v *logState) isUnreadable() bool { return v.unreadable }

// preserveBatches reads the replayed journal again, starting at from, and saves the batches of the selected logs. They
// go to their position in their segment. If that file is missing or ends before the position, they go to a new
// file that is named for their first offset.
func (r *replay) preserveBatches(from journal.From, selected func(*logState) bool) (err error) {
	corrupt := func(id LogID) bool {
		l := r.logs[id]
		return l != nil && selected(l.state)
	}
	if !r.hasBatches || !slices.ContainsFunc(r.store.sortedLogIDs(), corrupt) {
		return nil
	}
	targets := map[segmentKey]*preservedFile{}
	var files []vfs.File
	defer func() {
		for _, f := range files {
			err = errors.Join(err, f.Close())
		}
	}()
	_, err = journal.Scan(r.store.fs, journalDir, from, func(g journal.Group) error {
		for _, b := range g.Records {
			rec, err := decodeJournalRecord(b)
			if err != nil || rec.kind != kindBatches {
				continue
			}
			if !corrupt(rec.log) || !r.logs[rec.log].mayStillContain(rec) {
				continue
			}
			key := segmentKey{rec.log, int64(rec.base), rec.generation}
			f := targets[key]
			// Open a file for the segment's first batches, and again if these would leave a gap in the
			// current one.
			if f == nil || rec.pos > f.to {
				if f, err = r.openPreserved(rec); err != nil {
					return fmt.Errorf("%w: %w", errNotPreserved, err)
				}
				targets[key] = f
				files = append(files, f.File)
			}
			if _, err := f.WriteAt(rec.batches, rec.pos-f.from); err != nil {
				return fmt.Errorf("%w: write %s: %w", errNotPreserved, f.Name(), err)
			}
			f.to = max(f.to, rec.pos+int64(len(rec.batches)))
		}
		if g.Number == r.currentGroup.Number {
			return errReplayEnd
		}
		return nil
	})
	if errors.Is(err, errReplayEnd) {
		err = nil
	}
	if err != nil || len(files) == 0 {
		return err
	}
	assert.Reached("storage: journaled batches of a corrupt log preserved")
	if err := r.store.fs.SyncFiles(files); err != nil {
		return fmt.Errorf("sync %d segments: %w", len(files), err)
	}
	return syncDirs(r.store.fs, logsDir)
}

// mayStillContain reports whether the batches of a record may still be part of the log, rather than truncated or
// deleted. That is so if they lie within one of its segments. If replay has stopped at missing batches
// (l.hole), the later segments are unknown. mayStillContain then also accepts any segment whose generation is not
// below that of the last known one. A truncation raises the generation, so a lower one means older data.
func (l *replayedLog) mayStillContain(rec journalRecord) bool {
	p := l.state.segmentFor(rec.base)
	if p.seg.base == rec.base && p.seg.generation == rec.generation && rec.pos < p.size {
		return true
	}
	return l.hole != nil && rec.generation >= l.state.active.generation
}

// openPreserved opens the file for the batches of rec: their own segment if it reaches their position,
// and otherwise a separate file that is named for their first offset.
func (r *replay) openPreserved(rec journalRecord) (*preservedFile, error) {
	f, err := r.store.fs.Open(r.store.newSegment(rec.log, rec.base, rec.generation).name())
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
	name := r.store.newSegment(rec.log, record.Batch(rec.batches).BaseOffset(), rec.generation).name()
	if f, err = openOrCreate(r.store.fs, name); err != nil {
		return nil, err
	}
	// No log refers to this file. Listing it has it removed when the log is repaired, reset or deleted.
	r.store.strayFiles[rec.log] = append(r.store.strayFiles[rec.log], name)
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
