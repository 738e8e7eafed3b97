package storage

// This file is the second half of recovery. Replay has computed what each log must contain, and
// reconcileFiles now makes the logs directory match, in four steps:
//   - rewrite copies the batches that the journal holds into their segments.
//   - reconcileLog truncates files that are too long, and completes the indexes. If a segment is too short,
//     it takes the log offline, which sets the log's damage field.
//   - preserveBatches saves the journal's batches of the offline logs.
//   - removeOrphans removes the files that belong to no log.

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/journal"
)

// segmentKey identifies a segment file.
type segmentKey struct {
	log        LogID
	base       int64
	generation uint32
}

// reconcileFiles makes the files in the logs directory match the replayed state. from is where the replay
// began in the journal, which is read again for its batches.
func (r *replay) reconcileFiles(from journal.From) error {
	names, err := r.s.fs.List(logsDir)
	if err != nil {
		return fmt.Errorf("list %s: %w", logsDir, err)
	}
	present := set(names)
	// l.hole is set if the journal refers to batches that the segment lacks. Replay has then skipped the
	// rest of that log's records. If the batches were never synced (l.tailLost), a power failure explains
	// their loss. The log simply ends before them, and the last skipped change of its start offset
	// (l.raised) is applied now. Any other hole is corruption, and takes the log offline.
	for _, id := range r.s.sorted() {
		if l := r.logs[id]; l.tailLost {
			l.raise(l.raised)
		} else if l.hole != nil {
			l.setDamage(l.hole)
		}
	}
	if r.hasBatches {
		if err := r.rewrite(from); err != nil {
			return err
		}
	}
	// wanted collects the files that belong to a log. Its keys include the directory, unlike those of
	// present.
	wanted := map[string]bool{}
	for _, id := range r.s.sorted() {
		l := r.logs[id]
		if l.view.damage == nil {
			if err := r.reconcileLog(l, present, wanted); err != nil {
				return err
			}
		}
		r.s.logs[id].view = l.view
	}
	if err := r.preserveBatches(from); err != nil {
		return err
	}
	return r.removeOrphans(names, wanted)
}

// rewrite writes the journal's batches to their segments, even if they are already there. After a
// failed sync the kernel may mark unwritten pages clean, and only another write makes them dirty
// again.
func (r *replay) rewrite(from journal.From) error {
	parts := map[segmentKey]part{}
	for _, id := range r.s.sorted() {
		l := r.logs[id]
		if l.view.damage != nil {
			continue
		}
		for i := range l.view.parts() {
			p := l.view.part(i)
			k := segmentKey{id, int64(p.seg.base), p.seg.generation}
			parts[k] = p
		}
	}
	sizes := map[*segment]int64{}
	_, err := journal.Scan(r.s.fs, journalDir, from, func(g journal.Group) error {
		for _, b := range g.Records {
			rec, err := decodeRecord(b)
			if err != nil || rec.kind != kindBatches {
				continue
			}
			k := segmentKey{rec.log, int64(rec.base), rec.generation}
			p := parts[k]
			// Skip batches whose log is corrupt, or that a later record has removed.
			if p.seg == nil || rec.pos >= p.size {
				continue
			}
			if err := r.put(p, rec, sizes); err != nil {
				return err
			}
		}
		return nil
	})
	return err
}

// put writes one record's batches to the segment p. sizes caches the sizes of the files written so far. put
// skips a file that ends before the batches' position: that file has lost durable bytes, which reconcileLog
// reports.
func (r *replay) put(p part, rec logRecord, sizes map[*segment]int64) error {
	size, known := sizes[p.seg]
	if !known {
		f, err := p.seg.open()
		switch {
		case errors.Is(err, fs.ErrNotExist) && rec.pos == 0:
			created, err := r.s.create(p.seg.name())
			if err != nil {
				return err
			}
			p.seg.file.Store(created)
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		default:
			if size, err = f.Size(); err != nil {
				return fmt.Errorf("size of %s: %w", p.seg.name(), err)
			}
		}
	}
	if size < rec.pos {
		return nil
	}
	f, err := p.seg.open()
	if err != nil {
		return err
	}
	// A later truncation may have removed the last batches of the record.
	body := rec.batches[:min(int64(len(rec.batches)), p.size-rec.pos)]
	r.s.markDirty(p.seg)
	if err := writeSegment(f, p.seg, body, rec.pos); err != nil {
		return err
	}
	sizes[p.seg] = max(size, rec.pos+int64(len(body)))
	return nil
}

// reconcileLog checks the sizes of a log's files, truncates those that are too long, and completes the
// indexes. It adds their names to wanted. A short, missing or unreadable file takes the log offline, and is
// not an error.
func (r *replay) reconcileLog(l *replayed, present, wanted map[string]bool) error {
	for i := range l.view.parts() {
		p := l.view.part(i)
		if p.size == 0 {
			continue
		}
		wanted[p.seg.name()], wanted[p.seg.indexName()] = true, true
		err := r.reconcileSegment(l, i, present)
		switch {
		case errors.As(err, new(*DamageError)):
			l.noteLost(p, err)
		case isDiskError(err):
			l.setDamage(err)
		case err != nil:
			return err
		}
	}
	// If a segment lacks bytes, markIncomplete now takes the log offline. An offline log keeps all its
	// files, including those of the empty segments that the loop above has skipped.
	if l.markIncomplete(); l.view.damage != nil {
		for i := range l.view.parts() {
			p := l.view.part(i)
			wanted[p.seg.name()], wanted[p.seg.indexName()] = true, true
		}
	}
	return nil
}

// reconcileSegment makes the log's i-th segment and its index match the replayed state. It returns a
// *DamageError if the segment is missing or too short.
func (r *replay) reconcileSegment(l *replayed, i int, present map[string]bool) error {
	p := l.view.part(i)
	g := p.seg
	// A file that is opened only for this check is closed again, unless the next checkpoint must sync it.
	idle := g.file.Load() == nil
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
	if size < p.size {
		return &DamageError{File: g.name(), Pos: size, What: fmt.Sprintf("segment is truncated; %d bytes were synced", p.size)}
	}
	if size > p.size {
		assert.Reached("storage: segment truncated to its durable size")
		if err := f.Truncate(p.size); err != nil {
			return fmt.Errorf("truncate %s: %w", g.name(), err)
		}
		r.s.markDirty(g)
	}
	// m describes what the index must hold. l.indexes has that for the segments that replay has sealed or
	// truncated. The index file of any other segment needs no entries added.
	m := indexState{onFile: p.indexed}
	if found, ok := l.indexes[g]; ok {
		m = found
	}
	if err := r.reconcileIndex(l, p, m, present[base(g.indexName())]); err != nil {
		return err
	}
	if idle && !g.dirty {
		return closeIdle(g)
	}
	return nil
}

// closeIdle closes the files of a segment that no reader can be using.
func closeIdle(g *segment) error {
	f, x := g.file.Swap(nil), g.index.Swap(nil)
	err := (*f).Close()
	if x != nil {
		err = errors.Join(err, (*x).Close())
	}
	return err
}

// base returns the name of a file in the logs directory without that directory.
func base(name string) string { return name[len(logsDir)+1:] }

// reconcileIndex makes an index file hold exactly the entries that m describes: it keeps the first m.onFile
// entries and appends m.entries. If the file has too few, it rebuilds the index from the segment. exists
// says whether the file is present.
func (r *replay) reconcileIndex(l *replayed, p part, m indexState, exists bool) error {
	g := p.seg
	// Remove the file only if the index is to be empty. Any other file is reused, because a full disk may
	// have no space for a new one.
	if exists && m.onFile+int64(len(m.entries)) == 0 {
		if err := r.s.fs.Remove(g.indexName()); err != nil {
			return fmt.Errorf("remove %s: %w", g.indexName(), err)
		}
		exists = false
	}
	short := !exists && m.onFile > 0
	if exists {
		f, err := g.openIndex()
		if err != nil {
			return err
		}
		size, err := f.Size()
		if err != nil {
			return fmt.Errorf("size of %s: %w", g.indexName(), err)
		}
		short = size < m.onFile*entrySize
		if size > m.onFile*entrySize {
			if err := f.Truncate(m.onFile * entrySize); err != nil {
				return fmt.Errorf("truncate %s: %w", g.indexName(), err)
			}
			r.s.markDirty(g)
		}
	}
	if !short {
		return r.s.writeIndex(g, m.onFile, m.entries)
	}
	assert.Reached("storage: index rebuilt at recovery")
	entries, err := p.scan(p.indexedEnd())
	if err != nil {
		return err
	}
	if exists {
		if err := r.s.fs.Remove(g.indexName()); err != nil {
			return fmt.Errorf("remove %s: %w", g.indexName(), err)
		}
		g.index.Store(nil)
	}
	return r.s.writeIndex(g, 0, entries)
}

// removeOrphans removes the files that belong to no log. Those that the journal still refers to are
// left to the next checkpoint, and those of a corrupt log are kept with it.
func (r *replay) removeOrphans(names []string, wanted map[string]bool) error {
	// A segment that compaction or repair writes gets the generation after lastCompacted in its file name.
	// That name must be new, so raise lastCompacted to the highest generation in use. This loop covers the
	// segments of the logs, whose files may be missing. The next one covers the files on disk.
	for _, l := range r.logs { //pawl:unordered a maximum
		for _, g := range l.view.segments {
			r.s.lastCompacted = max(r.s.lastCompacted, g.generation)
		}
	}
	// deletedLog is set if a file was removed whose log no longer exists.
	deletedLog := false
	for _, n := range names {
		id, at, generation, _, ok := parseSegmentName(n)
		r.s.lastCompacted = max(r.s.lastCompacted, generation)
		if !ok || wanted[logsDir+"/"+n] {
			continue
		}
		if l := r.logs[id]; l != nil && l.view.damage != nil && l.keepsFile(at) {
			r.s.keptFiles[id] = append(r.s.keptFiles[id], logsDir+"/"+n)
			continue
		}
		if r.extents[logsDir+"/"+n] {
			// A journal record refers to batches in this file. After another crash, replay would read them
			// again. So the file stays until checkpoint 1, the first of this process, has superseded the
			// journal.
			r.s.obsolete = append(r.s.obsolete, obsoleteFile{logsDir + "/" + n, 1})
			continue
		}
		assert.Reached("storage: leftover file removed")
		r.s.logsDirDirty, deletedLog = true, deletedLog || r.logs[id] == nil
		if err := r.s.fs.Remove(logsDir + "/" + n); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %s: %w", n, err)
		}
	}
	// A deleted log's id may be used again with generation 0. Its old segments would look newer than the
	// new ones if a crash brought them back, so the removals must be durable.
	if deletedLog {
		return syncDirs(r.s.fs, logsDir)
	}
	return nil
}
