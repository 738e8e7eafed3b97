package storage

// This file verifies a data directory offline. It replays the journal in memory, as recovery does, which
// gives what each log must contain. It then compares the segments and their indexes with that.
//
// The journal holds copies of a log's newest batches, which recovery would write to the segment again. A
// segment file is therefore checked only below the byte position segment.verifyBelow, from which the
// journal has those copies.

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/journal"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// A Finding is an inconsistency or corruption in a data directory.
type Finding = DamageError

// Check verifies every checksum and invariant of a data directory that no process has open, without
// changing it. It does not report what recovery would repair without loss, such as a torn journal
// tail. The error is an I/O error.
func Check(fsys vfs.FS) ([]Finding, error) {
	c := checker{store: &Store{fs: fsys}}
	err := c.run()
	return c.findings, err
}

// checker collects the findings of Check.
type checker struct {
	store    *Store
	findings []Finding
}

// report records err as a finding if it is a DamageError, and returns it otherwise.
func (c *checker) report(err error) error {
	var d *DamageError
	if errors.As(err, &d) {
		if !slices.Contains(c.findings, *d) { // a segment and its index may report the same bytes
			c.findings = append(c.findings, *d)
		}
		return nil
	}
	return err
}

// run checks the clean-shutdown marker and the quorum journal, replays the log journal in memory, and
// then checks the files of each log against the replayed state.
func (c *checker) run() error {
	var marker cleanMarker
	clean := false
	b, err := checkpoint.Read(c.store.fs, cleanMarkerName)
	if err == nil {
		marker, clean = decodeCleanMarker(b)
	} else if !errors.Is(err, fs.ErrNotExist) {
		if err := c.report(err); err != nil {
			return err
		}
	}
	// After a clean shutdown the marker names the journal's last group, so a journal that ends earlier is
	// corrupt.
	from := journal.From{Durable: marker.quorum, Exact: clean}
	_, err = journal.Scan(c.store.fs, quorumDir, from, func(journal.Group) error { return nil })
	if err := c.report(err); err != nil {
		return err
	}
	pending, err := readManifest(c.store.fs)
	if err != nil {
		return err
	}
	if pending != nil {
		return c.report(&DamageError{File: manifestName, What: "a salvage was interrupted; the next start completes it"})
	}
	r, err := replayReadOnly(c.store.fs)
	// r is nil without an error if the directory has no store yet.
	if r == nil || err != nil {
		return c.report(err)
	}
	for _, id := range r.store.sortedLogIDs() {
		if err := c.checkLog(r.logs[id]); err != nil {
			return err
		}
	}
	return nil
}

// checkLog checks one replayed log. A log that recovery would take offline gives a single finding.
func (c *checker) checkLog(l *replayedLog) error {
	// A salvage is the rebuilding of a store whose checkpoint or journal is corrupt. It leaves a mark on
	// each log that may have lost records. The mark is a finding until an operator accepts the loss, which
	// sets the flag markAccepted in its Pos field.
	if d := l.salvageMark(); d != nil && d.Pos&markAccepted == 0 {
		return c.report(&DamageError{File: checkpointName, What: fmt.Sprintf("log %s is out of service: %s", l.state.log, d.What)})
	}
	// A hole means that the journal refers to batches that the segment lacks. That is corruption, unless the
	// batches were never synced (l.tailLost), so that a power failure explains their loss. In that case do
	// as recovery does: let the log end before them, and apply the change of the log start offset that
	// replay has deferred.
	if l.tailLost {
		l.applyStart(l.deferredStart)
	} else if l.hole != nil {
		return c.report(l.hole)
	}
	if l.state.damage != nil {
		return c.report(l.state.damage)
	}
	for i := range l.state.numSegments() {
		p := l.state.segmentAt(i)
		// l.indexes has the expected index of the segments that replay has sealed or truncated. For the
		// others it follows from the segment's own state.
		index, ok := l.indexes[p.seg]
		if !ok {
			index = indexState{onFile: p.entriesOnFile, entries: p.pendingEntries}
		}
		if p.size == 0 || p.seg.verifyBelow == 0 {
			continue // the journal holds the whole segment
		}
		if err := c.report(c.checkSegment(p, index)); err != nil {
			return err
		}
	}
	return nil
}

// checkSegment checks one segment: its size, its index, and its batches below verifyBelow.
func (c *checker) checkSegment(p segmentView, index indexState) error {
	seg := p.seg
	f, err := seg.open()
	if errors.Is(err, fs.ErrNotExist) {
		return &DamageError{File: seg.name(), What: "segment is missing"}
	}
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err != nil {
		return fmt.Errorf("size of %s: %w", seg.name(), err)
	}
	if size < seg.verifyBelow {
		return &DamageError{File: seg.name(), Pos: size, What: fmt.Sprintf("segment is truncated; %d bytes were synced", seg.verifyBelow)}
	}
	entries, indexErr := c.readIndex(seg, index.onFile)
	if err := c.report(indexErr); err != nil {
		return err
	}
	// Add the entries that are not in the file, including the unfinished one for the last batches.
	entries = append(entries, index.entries...)
	if p.openRun.numBatches > 0 {
		entries = append(entries, p.openRun.entry(p.size, p.maxTime))
	}
	end := int64(0)
	for _, e := range entries {
		// Each entry must begin where the previous one ends. If the index file is corrupt, entries
		// are missing, and that has already been reported.
		if e.pos != end && indexErr == nil {
			return &DamageError{File: seg.indexName(), What: fmt.Sprintf("entry for position %d, want %d", e.pos, end)}
		}
		end = e.end()
		if end > seg.verifyBelow {
			break // partly in the journal: the batches are checked below
		}
		if err := c.report(p.verifyOnce(e)); err != nil {
			return err
		}
	}
	return c.checkBatches(p)
}

// readIndex reads the first n entries of an index file. On an error it also returns those before it.
func (c *checker) readIndex(seg *segment, n int64) (entries []indexEntry, err error) {
	if n == 0 {
		return nil, nil
	}
	r := indexReader{segmentView: segmentView{seg: seg, entriesOnFile: n}}
	for i := range n {
		e, err := r.readEntry(i)
		if errors.Is(err, errCorruptEntry) || errors.Is(err, fs.ErrNotExist) {
			return entries, &DamageError{File: seg.indexName(), Pos: i * indexEntrySize, What: err.Error()}
		}
		if err != nil {
			return entries, err
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// checkBatches checks the CRC of every batch, and that offsets are contiguous.
func (c *checker) checkBatches(p segmentView) error {
	f, err := p.seg.open()
	if err != nil {
		return err
	}
	next := p.seg.base
	w := batchCursor{file: f, name: p.seg.name(), end: p.seg.verifyBelow}
	for w.pos < w.end {
		b, err := w.verifiedBatch()
		if err == nil && b.BaseOffset() != next {
			err = fmt.Errorf("base offset %d, want %d", b.BaseOffset(), next)
		}
		if err != nil {
			return p.recordDamage(w.pos, w.end, err)
		}
		next = b.NextOffset()
		w.pos += int64(len(b))
	}
	return nil
}
