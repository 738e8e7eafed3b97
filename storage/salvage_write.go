package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/internal/journal"
	"github.com/pawlbroker/pawl/storage/journaldir"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const (
	reportName = "report.txt"
	// causePrefix precedes the cause of a salvage in the reason of a mark. It is part of the format: see isAwaitedBy.
	causePrefix = " after corruption in "
	// tailInfix joins the name of a segment and the position from which a salvage has saved its tail.
	tailInfix = ".from-"
	// maxLostOffsets limits the size of a hole, and so the number of segments written for it. A larger hole
	// can only come from a file whose name has a wrong base offset.
	maxLostOffsets = 1 << 44
	// syncBatchFiles is how many files a salvage syncs together.
	syncBatchFiles = 64
)

// A salvageWriter writes the files of a salvaged store. A range at the start of its old file is not copied:
// the new store uses that file in place.
type salvageWriter struct {
	*Salvage
	opts        SalvageOptions
	set         *logSet // the new logs
	generations compactedGenerations
	inPlace     map[string]bool // the old segment and index files that the new store uses
	unsynced    []vfs.File      // open files, which syncFiles syncs and closes
}

// stageFiles writes and syncs the new files, and returns the names of those that they replace.
func (p *Salvage) stageFiles(opts SalvageOptions) (replaced []string, err error) {
	m := p.metadata
	w := &salvageWriter{Salvage: p, opts: opts, set: newLogSet(p.fs), generations: m.generations, inPlace: map[string]bool{}}
	w.set.indexInterval = m.indexInterval
	defer func() { err = errors.Join(err, w.closeFiles()) }()
	if !p.awaitsJournal() {
		if err := journaldir.Of(p.fs).Own(); err != nil {
			return nil, err
		}
	}
	if err := resetStagingDir(p.fs); err != nil {
		return nil, err
	}
	var ids bytes.Buffer
	for i := range p.Logs {
		fmt.Fprintln(&ids, p.Logs[i].ID)
		if err := w.writeLog(&p.Logs[i]); err != nil {
			return nil, fmt.Errorf("salvage log %s: %w", p.Logs[i].ID, err)
		}
	}
	// No operator has seen the plan, so leave a marked placeholder log that reports the possible loss.
	if p.LogsMayBeMissing && opts.Accept == nil {
		l := &Log{state: newLogState(w.set.newSegment(MissingLogs(), 0, 0))}
		l.setSalvageMark(&logMark{SalvageMark: SalvageMark{AwaitsJournal: p.awaitsJournal()}, reason: "whole logs may be lost" + w.causeSuffix()})
		w.set.addLog(MissingLogs(), l)
	}
	if p.awaitsJournal() {
		if err := w.create(salvagedLogsName, &ids); err != nil {
			return nil, err
		}
	}
	if err := w.create(reportName, strings.NewReader(opts.Report)); err != nil {
		return nil, err
	}
	if err := w.syncFiles(); err != nil {
		return nil, err
	}
	if err := p.fs.SyncDir(logsDir); err != nil {
		return nil, fmt.Errorf("sync %s: %w", logsDir, err)
	}
	if err := w.writeCheckpoint(); err != nil {
		return nil, err
	}
	return w.replacedFiles()
}

// writeCheckpoint stages an empty journal and the checkpoint. The new journal's file and group numbers are
// above the old ones, so that an old journal file is never taken for a new one.
func (w *salvageWriter) writeCheckpoint() error {
	seqs, err := journal.Files(w.fs, journalDir)
	if err != nil {
		return err
	}
	seq := slices.Max(append(seqs, w.metadata.firstFile, 1)) + 1
	// lastGroup is the last group that the checkpoint claims to include. One group number is left out, so the new
	// journal does not directly continue any old checkpoint.
	lastGroup := w.metadata.lastGroup + 1
	if err := journal.CreateEmpty(w.fs, stagingDir, seq, lastGroup+1); err != nil {
		return err
	}
	payload := w.set.encodeLogs(nil, w.set.sortedLogIDs(), seq, lastGroup)
	return checkpoint.WriteParts(w.fs, path.Join(stagingDir, checkpointName), encodeCheckpoint(payload.parts()))
}

// replacedFiles lists the files of the old store that the new one does not use in place.
func (w *salvageWriter) replacedFiles() (replaced []string, err error) {
	dirs := []string{"", journalDir, logsDir}
	if w.awaitsJournal() {
		dirs, replaced = []string{"", logsDir}, []string{syncedGroupName}
	}
	for _, dir := range dirs {
		names, err := w.fs.List(dir)
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", dir, err)
		}
		for _, name := range names {
			file := path.Join(dir, name)
			isStoreFile := storePath(name) == file
			if isStoreFile && !w.inPlace[file] || file == cleanMarkerName {
				replaced = append(replaced, file)
			}
		}
	}
	return replaced, nil
}

// writeLog writes the files of one log and adds it to w.set. Every range becomes a sealed segment, and
// appends continue in a new generation, so that no old file name gets new bytes.
func (w *salvageWriter) writeLog(l *SalvagedLog) error {
	meta := l.metadata
	accepted := w.opts.Accept != nil && w.opts.Accept(l)
	active := w.set.newSegment(l.ID, l.End, meta.generation+1)
	if w.awaitsJournal() && !meta.exact {
		active.generation += awaitedGenerations
	}
	// The initial segment only sets the log start offset, and is discarded.
	state := newLogState(w.set.newSegment(l.ID, l.Start, 0))
	for _, r := range l.ranges {
		if err := w.writeHole(state, r.first, r.epoch, accepted); err != nil {
			return err
		}
		if err := w.writeRange(state, r); err != nil {
			return err
		}
	}
	if err := w.writeHole(state, l.End, 0, accepted); err != nil {
		return err
	}
	state.setActive(active)
	state.generation = active.generation
	state.compaction = meta.compaction
	state.epochs = dropEpochsBefore(state.epochs, state.start)
	setGapTimes(state.sealed)
	log := &Log{
		state:       state,
		snapshot:    encodedSnapshot(meta.snapshot),
		snapshotEnd: meta.snapshotEnd,
		cold:        &coldLogState{startSnapshot: encodedSnapshot(meta.startSnapshot)},
	}
	if meta.exact { // a missing group may have raised or lowered it
		log.watermark = meta.watermark
	}
	if mark := w.markFor(l, accepted); mark != nil {
		log.setSalvageMark(mark)
	}
	w.set.addLog(l.ID, log)
	return nil
}

// markFor returns a log's mark, or nil if the log had none and is known to have lost nothing.
func (w *salvageWriter) markFor(l *SalvagedLog, accepted bool) *logMark {
	old := l.metadata.mark
	if old == nil && l.metadata.exact && len(l.Lost) == 0 && l.isPrefix {
		return nil
	}
	mark := &logMark{SalvageMark: SalvageMark{Prefix: l.isPrefix, Accepted: accepted || l.Accepted}, endUnknown: l.EndUnknown}
	mark.AwaitsJournal = w.awaitsJournal() || old != nil && old.AwaitsJournal && l.metadata.exact
	switch {
	case old != nil && w.Cause == nil:
		mark.reason = old.reason
	case len(l.Lost) > 0:
		mark.reason = fmt.Sprintf("offsets %s are lost", l.Lost[0])
	case l.EndUnknown:
		mark.reason = fmt.Sprintf("records from offset %d on may be lost", l.End)
	case l.metadata.exact:
		mark.reason = "an index contradicts its segment"
	default:
		mark.reason = "the log start offset may have changed"
	}
	mark.reason += w.causeSuffix()
	return mark
}

// causeSuffix returns the cause of the salvage as a suffix for a message, or "".
func (w *salvageWriter) causeSuffix() string {
	if w.Cause == nil {
		return ""
	}
	return causePrefix + w.Cause.Error()
}

// newSegment returns a segment with an unused file name. It takes a compacted generation, because a
// higher ordinary generation would be read as evidence of a truncation.
func (w *salvageWriter) newSegment(id LogID, base record.Offset) *segment {
	return w.set.newSegment(id, base, w.generations.next())
}

// writeHole covers the lost offsets from the end of v up to next, if there are any.
//
// If the loss is accepted, it writes segments of one gap batch each. A large hole needs several, because a
// segment spans at most maxOffsetDelta offsets. Otherwise it adds one segment for the whole hole and writes no
// files for it, so that the log cannot be served.
//
// The gap batches get the last leader epoch of v, or epoch if v has none yet.
func (w *salvageWriter) writeHole(v *logState, next record.Offset, epoch record.LeaderEpoch, accepted bool) error {
	if n := len(v.epochs); n > 0 {
		epoch = v.epochs[n-1].Epoch
	}
	if accepted && next-v.end > maxLostOffsets {
		return fmt.Errorf("offsets %s are too many to be lost; move misnamed files out of %s", OffsetRange{v.end, next}, logsDir)
	}
	for v.end < next {
		seg := w.newSegment(v.logID(), v.end)
		gap := record.Gap(v.end, v.end+min(next-v.end, maxOffsetDelta), epoch)
		v.setActive(seg)
		v.addBatch(gap, seg.indexInterval)
		if !accepted {
			v.end = next
			v.rollAtEnd()
			break
		}
		if err := w.create(seg.name(), bytes.NewReader(gap)); err != nil {
			return err
		}
		entries := v.rollAtEnd()
		if err := w.writeIndex(seg, entries); err != nil {
			return err
		}
	}
	return nil
}

// setGapTimes gives each segment that holds only a gap batch the newest timestamp of the following segment. A
// gap batch has no timestamp of its own, and an undated segment would delay retention.
func setGapTimes(segments []*segment) {
	for i := len(segments) - 2; i >= 0; i-- {
		seg := segments[i]
		onlyGap := seg.size == record.HeaderSize && seg.maxTime < 0
		if newest := segments[i+1].info().Newest; onlyGap && newest > 0 {
			seg.times.fillUnknown(newest)
		}
	}
}

// writeRange appends a range to the log as one sealed segment. A range at the start of its file stays in
// that file, and any other is copied to a new one.
func (w *salvageWriter) writeRange(state *logState, r intactRange) error {
	source := r.source
	seg := w.set.newSegment(state.logID(), source.seg.base, source.seg.generation)
	if r.from > 0 {
		seg = w.newSegment(state.logID(), r.first)
	}
	state.setActive(seg)
	err := eachBatchInRange(w.fs, r, func(b record.Batch, _ int64) error {
		state.addBatch(b, seg.indexInterval)
		return nil
	})
	if err != nil {
		return err
	}
	// The metadata recorded the time of the source's last append when the source had source.size bytes. That
	// time still applies if the range ends within those bytes.
	if source.times.modified != 0 && r.to <= source.size {
		state.times.modified = source.times.modified
	}
	file, err := openSource(w.fs, source)
	if err != nil {
		return err
	}
	defer file.Close()
	if r.from > 0 {
		err = w.create(seg.name(), io.NewSectionReader(file, r.from, r.to-r.from))
	} else {
		err = w.keepInPlace(r, file)
	}
	if err != nil {
		return err
	}
	entries := state.rollAtEnd()
	return w.writeIndex(seg, entries)
}

// keepInPlace keeps a segment file whose intact range r starts at position 0, and writes the patches into it. It saves
// a copy of the bytes after r, which the next Open truncates.
func (w *salvageWriter) keepInPlace(r intactRange, old *sourceFile) error {
	s := r.source
	name := s.seg.name()
	w.inPlace[name] = true
	end := old.fileSize
	// A stale tail is deleted data, and may be most of the file, so it is not saved.
	if s.marker != nil {
		end = min(end, s.writtenBytes)
	}
	if end > r.to {
		tail := io.NewSectionReader(old.File, r.to, end-r.to)
		if err := w.create(fmt.Sprint(name, tailInfix, r.to), tail); err != nil {
			return err
		}
	}
	f, err := openOrCreate(w.fs, name)
	if err != nil {
		return err
	}
	w.unsynced = append(w.unsynced, f)
	// The scan reads zeros between the end of a truncated file and a later batch from the journal. So a
	// batch that has lost only trailing zeros is intact, and the file needs them back.
	size := old.fileSize
	padTo := func(pos int64) error {
		if size >= pos {
			return nil
		}
		return writeSegment(f, s.seg, make([]byte, pos-size), size)
	}
	for _, p := range s.patches {
		if p.pos >= r.to {
			break
		}
		if err := padTo(p.pos); err != nil {
			return err
		}
		if err := writeSegment(f, s.seg, p.bytes[:min(p.end(), r.to)-p.pos], p.pos); err != nil {
			return err
		}
		size = max(size, p.end())
	}
	return padTo(r.to)
}

// writeIndex stages a segment's index, unless the existing one is right.
func (w *salvageWriter) writeIndex(seg *segment, entries []indexEntry) error {
	index := encodeEntries(entries)
	old, err := readIndexFile(w.fs, seg)
	if err != nil {
		return err
	}
	if !bytes.Equal(old, index) {
		return w.create(seg.indexName(), bytes.NewReader(index))
	}
	f, err := w.fs.Open(seg.indexName())
	if err != nil {
		return err
	}
	w.inPlace[seg.indexName()] = true
	w.unsynced = append(w.unsynced, f)
	return w.limitOpenFiles()
}

// create writes a file in the staging directory.
func (w *salvageWriter) create(name string, contents io.Reader) error {
	name = path.Join(stagingDir, path.Base(name))
	f, err := w.fs.Create(name)
	if err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	w.unsynced = append(w.unsynced, f)
	if _, err := io.Copy(io.NewOffsetWriter(f, 0), contents); err != nil {
		return fmt.Errorf("write %s: %w", name, err)
	}
	return w.limitOpenFiles()
}

func (w *salvageWriter) limitOpenFiles() error {
	if len(w.unsynced) < syncBatchFiles {
		return nil
	}
	return w.syncFiles()
}

func (w *salvageWriter) syncFiles() error {
	if err := w.fs.SyncFiles(w.unsynced); err != nil {
		return fmt.Errorf("sync %d files: %w", len(w.unsynced), err)
	}
	return w.closeFiles()
}

func (w *salvageWriter) closeFiles() (err error) {
	for _, f := range w.unsynced {
		err = errors.Join(err, f.Close())
	}
	w.unsynced = nil
	return err
}
