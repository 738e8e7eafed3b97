package storage

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// An Export is the state of a log that its batches do not carry. To move a log to another store, the caller calls
// Reset there, appends the batches, and passes the original's Export to Import.
type Export struct {
	View View // zero for an unknown log

	snapshot      *lazySnapshot // the partition snapshot at snapshotEnd
	startSnapshot *lazySnapshot // the one at the log start offset
	snapshotEnd   record.Offset
	watermark     savedWatermark
}

// Export returns the current state of a log.
func (lw *logWriter) Export(id LogID) (Export, error) {
	l := lw.logs[id]
	if err := lw.checkUsable(); err != nil || l == nil {
		return Export{}, err
	}
	return Export{View{l.state}, l.snapshot, l.startSnapshot(), l.snapshotEnd, l.watermark}, nil
}

// Import completes the copy of a log, which must already have all the batches. It sets the start offset, the
// partition snapshots and the watermark to those of the original. The last two are durable after the next checkpoint.
func (lw *logWriter) Import(id LogID, from Export) (View, error) {
	v, err := lw.RaiseStart(id, from.View.Start(), from.startSnapshot.bytes())
	if err != nil {
		return View{}, err
	}
	assert.That(v.Start() == from.View.Start() && v.End() == from.View.End(), "storage: imported log differs from the original")
	if slices.ContainsFunc(from.startSnapshot.parts(), Part.IsShared) {
		assert.Reached("storage: shared parts imported")
	}
	l := lw.logs[id]
	l.snapshot, l.snapshotEnd, l.watermark = lw.importSnapshot(from.snapshot), from.snapshotEnd, from.watermark
	l.setStartSnapshot(lw.importSnapshot(from.startSnapshot))
	lw.markChanged(id)
	return v, nil
}

// importSnapshot adopts a snapshot of another store. This store has none of its shared parts before the next checkpoint.
func (lw *logWriter) importSnapshot(s *lazySnapshot) *lazySnapshot {
	if s == nil {
		return nil
	}
	return &lazySnapshot{knownBytes: s.knownBytes, encode: s.parts, savedBy: lw.lastBegun + 1}
}

// ReadBatches returns verified copies of the batches from the one that holds from: at least one
// unless from is the log end offset, and otherwise at most maxBytes. Its errors are those of Read,
// or an I/O error.
func (v View) ReadBatches(from record.Offset, maxBytes int64) ([]record.Batch, error) {
	region, err := v.Read(from, v.End(), maxBytes)
	if err != nil || region.Len == 0 {
		return nil, err
	}
	buf := make([]byte, region.Len)
	if n, err := region.File.ReadAt(buf, region.Pos); n < len(buf) {
		if errors.Is(err, io.EOF) {
			return nil, ErrGone
		}
		return nil, &RegionError{Region: region, Err: err}
	}
	var batches []record.Batch
	for rest := buf; len(rest) > 0; {
		b, after, err := record.Cut(rest)
		// The CRC does not cover the base offset, so check it here. The first batch must contain from, and
		// each later one must start exactly where the previous one ends.
		if err == nil {
			containsFrom := b.BaseOffset() <= from && from < b.NextOffset()
			if !containsFrom || len(batches) > 0 && b.BaseOffset() != from {
				err = fmt.Errorf("offsets from %d to %d, want %d", b.BaseOffset(), b.NextOffset()-1, from)
			}
		}
		if err != nil {
			return nil, &CorruptionError{File: region.File.Name(), Pos: region.Pos + int64(len(buf)-len(rest)), What: err.Error()}
		}
		batches = append(batches, b)
		from = b.NextOffset()
		rest = after
	}
	return batches, nil
}
