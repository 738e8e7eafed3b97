package storage

import (
	"github.com/pawlbroker/pawl/storage/internal/journal"
	"github.com/pawlbroker/pawl/storage/record"
)

// A Watermark is the high watermark of a log: the offset below which its records are known to be committed. The store
// keeps the last one that it was given, lowers it with a truncation, and returns it in RecoveredLog. A watermark never
// changes a log, so one that the log cannot have is ignored.
type Watermark struct {
	Log    LogID
	Offset record.Offset
}

// savedWatermark is a log's last Watermark. The zero value means that it has none.
type savedWatermark struct {
	offset record.Offset
	isSet  bool
}

// noWatermark encodes a savedWatermark that is not set.
const noWatermark record.Offset = -1

// limit lowers the watermark to the end of a truncated log.
func (w *savedWatermark) limit(end record.Offset) { w.offset = min(w.offset, end) }

// update replaces the watermark, unless offset is impossible in a log that ends at end.
func (w *savedWatermark) update(offset, end record.Offset) {
	if 0 <= offset && offset <= end {
		*w = savedWatermark{offset, true}
	}
}

func (w savedWatermark) encode() record.Offset {
	if !w.isSet {
		return noWatermark
	}
	return w.offset
}

// SaveWatermarks journals watermarks when there is no Write to carry them. It syncs the journal unless pageCache is set.
func (lw *logWriter) SaveWatermarks(watermarks []Watermark, pageCache bool) error {
	if err := lw.checkUsable(); err != nil {
		return err
	}
	var d journal.Draft
	d.Begin(len(watermarks) * (watermarkSize + journal.RecordOverhead))
	lw.draftWatermarks(&d, watermarks)
	if err := lw.journal.Append(&d); err != nil {
		return lw.failUnlessFull(err)
	}
	lw.installWatermarks(watermarks)
	if pageCache {
		return nil
	}
	return lw.fail(lw.journal.Sync())
}

func (lw *logWriter) draftWatermarks(d *journal.Draft, watermarks []Watermark) {
	for _, w := range watermarks {
		r := journalRecord{kind: kindWatermark, segmentPos: segmentPos{log: w.Log}, offset: w.Offset}
		if l := lw.logs[w.Log]; l != nil && w.Offset > l.state.end {
			r.offset = noWatermark // a replay could not tell it from one that has outlived unsynced records
		}
		r.appendTo(d.Add(watermarkSize)[:0])
	}
}

// installWatermarks updates the logs in memory. A rollback need not undo that, since the records stay committed.
func (lw *logWriter) installWatermarks(watermarks []Watermark) {
	for _, w := range watermarks {
		if l := lw.logs[w.Log]; l != nil && l.state.damage == nil {
			l.watermark.update(w.Offset, l.state.end)
			lw.markChanged(w.Log)
		}
	}
}

// applyWatermark replays a kindWatermark. Unlike other records, it neither ends the log's deferred extents nor removes
// its salvage mark.
func (l *replayedLog) applyWatermark(offset record.Offset) {
	end := l.state.end
	if n := len(l.deferred); n > 0 {
		end = l.deferred[n-1].offset
	}
	if l.hole != nil { // the watermark has outlived its records; replay.finish limits it
		end = noLimit
	}
	if l.state.damage == nil {
		l.watermark.update(offset, end)
	}
}
