package storage

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/journal"
)

type segmentKey struct {
	log        LogID
	base       int64
	generation uint32
}

// materialise makes the files what the replay says they are.
func (r *replay) materialise(from journal.From) error {
	names, err := r.s.fs.List(logsDir)
	if err != nil {
		return fmt.Errorf("list %s: %w", logsDir, err)
	}
	present := set(names)
	for _, id := range r.s.sorted() {
		if l := r.logs[id]; l.tailLost {
			l.raise(l.raised)
		} else if l.hole != nil {
			l.setDamage(l.hole)
		}
	}
	if r.small {
		if err := r.rewrite(from); err != nil {
			return err
		}
	}
	wanted := map[string]bool{}
	for _, id := range r.s.sorted() {
		l := r.logs[id]
		if l.view.damage == nil {
			if err := r.settle(l, present, wanted); err != nil {
				return err
			}
		}
		r.s.logs[id].view = l.view
	}
	if err := r.preserveBatches(from); err != nil {
		return err
	}
	return r.sweep(names, wanted)
}

// rewrite puts the journal's batches where they belong. It writes them even if
// they are there: a process whose sync failed may have left pages that the
// system takes for clean, and that only a write makes it look at again.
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

// put writes one record's batches. A file that is too short to hold them lost
// bytes that were durable, which settle reports.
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
	body := rec.batches[:min(int64(len(rec.batches)), p.size-rec.pos)]
	r.s.markDirty(p.seg)
	if err := writeSegment(f, p.seg, body, rec.pos); err != nil {
		return err
	}
	sizes[p.seg] = max(size, rec.pos+int64(len(body)))
	return nil
}

// settle checks the sizes of a log's files, cuts what is too long and completes
// the indexes. A file that nothing was replayed into is not kept open.
func (r *replay) settle(l *replayed, present, wanted map[string]bool) error {
	for i := range l.view.parts() {
		p := l.view.part(i)
		if p.size == 0 {
			continue
		}
		wanted[p.seg.name()], wanted[p.seg.indexName()] = true, true
		err := r.settlePart(l, i, present)
		switch {
		case errors.As(err, new(*DamageError)):
			l.noteLost(p, err)
		case isDiskError(err):
			l.setDamage(err)
		case err != nil:
			return err
		}
	}
	if l.markIncomplete(); l.view.damage != nil {
		for i := range l.view.parts() {
			p := l.view.part(i)
			wanted[p.seg.name()], wanted[p.seg.indexName()] = true, true
		}
	}
	return nil
}

func (r *replay) settlePart(l *replayed, i int, present map[string]bool) error {
	p := l.view.part(i)
	g := p.seg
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
	m := missing{onFile: p.indexed}
	if found, ok := l.indexes[g]; ok {
		m = found
	}
	if err := r.settleIndex(l, p, m, present[base(g.indexName())]); err != nil {
		return err
	}
	if idle && !g.dirty {
		return closeIdle(g)
	}
	return nil
}

// closeIdle closes files that nobody can have seen yet.
func closeIdle(g *segment) error {
	f, x := g.file.Swap(nil), g.index.Swap(nil)
	err := (*f).Close()
	if x != nil {
		err = errors.Join(err, (*x).Close())
	}
	return err
}

func base(name string) string { return name[len(logsDir)+1:] }

// settleIndex makes an index file hold just the entries it should.
func (r *replay) settleIndex(l *replayed, p part, m missing, there bool) error {
	g := p.seg
	if there && m.onFile+int64(len(m.entries)) == 0 { // else it is written anew, for which a full disk has space
		if err := r.s.fs.Remove(g.indexName()); err != nil {
			return fmt.Errorf("remove %s: %w", g.indexName(), err)
		}
		there = false
	}
	short := !there && m.onFile > 0
	if there {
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
	if there {
		if err := r.s.fs.Remove(g.indexName()); err != nil {
			return fmt.Errorf("remove %s: %w", g.indexName(), err)
		}
		g.index.Store(nil)
	}
	return r.s.writeIndex(g, 0, entries)
}

// sweep removes the files of logs and segments that are no more; what the
// journal still points into goes with the next checkpoint. Those of a damaged
// log stay, all of them, for as long as it does.
func (r *replay) sweep(names []string, wanted map[string]bool) error {
	deletedLog := false
	for _, n := range names {
		id, at, generation, _, ok := parseSegmentName(n)
		r.s.lastCompacted = max(r.s.lastCompacted, generation)
		if !ok || wanted[logsDir+"/"+n] {
			continue
		}
		if l := r.logs[id]; l != nil && l.view.damage != nil && l.spares(at) {
			r.s.spared[id] = append(r.s.spared[id], logsDir+"/"+n)
			continue
		}
		if r.extents[logsDir+"/"+n] {
			r.s.obsolete = append(r.s.obsolete, obsoleteFile{logsDir + "/" + n, 1})
			continue
		}
		assert.Reached("storage: leftover file removed")
		r.s.newNames, deletedLog = true, deletedLog || r.logs[id] == nil
		if err := r.s.fs.Remove(logsDir + "/" + n); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %s: %w", n, err)
		}
	}
	if deletedLog { // see capture.deletesLogs
		return syncDirs(r.s.fs, logsDir)
	}
	return nil
}
