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
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// A Finding is an inconsistency or corruption in a data directory.
type Finding = DamageError

// Check verifies every checksum and invariant of a data directory that no process has open, without
// changing it. It does not report what recovery would repair without loss, such as a torn journal
// tail. The error is an I/O error.
func Check(fsys vfs.FS) ([]Finding, error) {
	c := checker{s: &Store{fs: fsys}}
	err := c.run()
	return c.found, err
}

// checker collects the findings of Check.
type checker struct {
	s     *Store
	found []Finding
}

// note records err as a finding if it is a DamageError, and returns it otherwise.
func (c *checker) note(err error) error {
	var d *DamageError
	if errors.As(err, &d) {
		if !slices.Contains(c.found, *d) { // a segment and its index may report the same bytes
			c.found = append(c.found, *d)
		}
		return nil
	}
	return err
}

// run checks the clean-shutdown marker and the quorum journal, replays the log journal in memory, and
// then checks the files of each log against the replayed state.
func (c *checker) run() error {
	var mark cleanMark
	clean := false
	b, err := checkpoint.Read(c.s.fs, cleanName)
	if err == nil {
		mark, clean = decodeClean(b)
	} else if !errors.Is(err, fs.ErrNotExist) {
		if err := c.note(err); err != nil {
			return err
		}
	}
	// After a clean shutdown the marker names the journal's last group, so a journal that ends earlier is
	// corrupt.
	from := journal.From{Durable: mark.quorum, Exact: clean}
	_, err = journal.Scan(c.s.fs, quorumDir, from, func(journal.Group) error { return nil })
	if err := c.note(err); err != nil {
		return err
	}
	if pending, err := readManifest(c.s.fs); err != nil {
		return err
	} else if pending != nil {
		return c.note(&DamageError{File: manifestName, What: "a salvage was interrupted; the next start completes it"})
	}
	r, err := replayReadOnly(c.s.fs)
	// r is nil without an error if the directory has no store yet.
	if r == nil || err != nil {
		return c.note(err)
	}
	for _, id := range r.s.sorted() {
		if err := c.log(r.logs[id]); err != nil {
			return err
		}
	}
	return nil
}

// log checks one replayed log. A log that recovery would take offline gives a single finding.
func (c *checker) log(l *replayed) error {
	// A salvage is the rebuilding of a store whose checkpoint or journal is corrupt. It leaves a mark on
	// each log that may have lost records. The mark is a finding until an operator accepts the loss, which
	// sets the flag markAccepted in its Pos field.
	if d := l.marked(); d != nil && d.Pos&markAccepted == 0 {
		return c.note(&DamageError{File: checkpointName, What: fmt.Sprintf("log %s is out of service: %s", l.view.log, d.What)})
	}
	// l.hole is set if the journal refers to batches that the segment lacks. That is corruption, unless the
	// batches were never synced (l.tailLost), so that a power failure explains their loss. In that case do
	// as recovery does: let the log end before them, and apply the last change of the log start offset that
	// replay has skipped because of them (l.raised).
	if l.tailLost {
		l.raise(l.raised)
	} else if l.hole != nil {
		return c.note(l.hole)
	}
	if l.view.damage != nil {
		return c.note(l.view.damage)
	}
	for i := range l.view.parts() {
		p := l.view.part(i)
		// m describes the segment's index: how many entries its file must have, and which further ones
		// recovery would add. l.indexes has that for the segments that replay has sealed or truncated. For
		// the others it follows from the segment's own state.
		m, ok := l.indexes[p.seg]
		if !ok {
			m = indexState{onFile: p.indexed, entries: p.pending}
		}
		if p.size == 0 || p.seg.verifyBelow == 0 {
			continue // the journal holds the whole segment
		}
		if err := c.note(c.part(p, m)); err != nil {
			return err
		}
	}
	return nil
}

// part checks one segment: its size, its index, which m describes, and its batches below verifyBelow.
func (c *checker) part(p part, m indexState) error {
	g := p.seg
	f, err := g.open()
	if errors.Is(err, fs.ErrNotExist) {
		return &DamageError{File: g.name(), What: "segment is missing"}
	}
	if err != nil {
		return err
	}
	size, err := f.Size()
	if err != nil {
		return fmt.Errorf("size of %s: %w", g.name(), err)
	}
	if size < g.verifyBelow {
		return &DamageError{File: g.name(), Pos: size, What: fmt.Sprintf("segment is truncated; %d bytes were synced", g.verifyBelow)}
	}
	entries, err := c.index(g, m.onFile)
	if err != nil {
		if err := c.note(err); err != nil {
			return err
		}
	}
	// Add the entries that are not in the file, including the unfinished one for the last batches (p.run).
	if entries = append(entries, m.entries...); p.run.batches > 0 {
		entries = append(entries, p.run.finished(p.size, p.maxTime))
	}
	end := int64(0)
	for _, e := range entries {
		// Each entry must begin where the previous one ends. If the index file is corrupt (err), entries
		// are missing, and that has already been reported.
		if e.pos != end && err == nil {
			return &DamageError{File: g.indexName(), What: fmt.Sprintf("entry for position %d, want %d", e.pos, end)}
		}
		end = e.end()
		if end > g.verifyBelow {
			break // partly in the journal: the batches are checked below
		}
		if err := c.note(p.verify(e)); err != nil {
			return err
		}
	}
	return c.batches(p)
}

// index reads the first n entries of an index file. On an error it also returns those before it.
func (c *checker) index(g *segment, n int64) (entries []indexEntry, err error) {
	if n == 0 {
		return nil, nil
	}
	r := indexReader{part: part{seg: g, indexed: n}}
	for i := range n {
		e, err := r.load(i)
		if errors.Is(err, errEntry) || errors.Is(err, fs.ErrNotExist) {
			return entries, &DamageError{File: g.indexName(), Pos: i * entrySize, What: err.Error()}
		}
		if err != nil {
			return entries, err
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// batches checks the CRC of every batch, and that offsets are contiguous.
func (c *checker) batches(p part) error {
	f, err := p.seg.open()
	if err != nil {
		return err
	}
	next := p.seg.base
	w := walker{file: f, name: p.seg.name(), end: p.seg.verifyBelow}
	for w.pos < w.end {
		b, err := w.batch()
		if err == nil {
			_, _, err = record.Cut(b)
		}
		if err == nil && b.BaseOffset() != next {
			err = fmt.Errorf("base offset %d, want %d", b.BaseOffset(), next)
		}
		if err != nil {
			return p.damaged(w.pos, w.end, err)
		}
		next = b.NextOffset()
		w.pos += int64(len(b))
	}
	return nil
}
