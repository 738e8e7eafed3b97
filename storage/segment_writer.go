package storage

import (
	"bytes"
	"fmt"
	"sync/atomic"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// compactedGeneration is the bit that is set in the generation of a compacted segment.
const compactedGeneration = 1 << 31

// compactedGenerations numbers the compacted segments of a store, so that an output has its final name from the start.
type compactedGenerations struct{ last uint32 }

// observe notes a generation that is in use.
func (g *compactedGenerations) observe(generation uint32) { g.last = max(g.last, generation) }

func (g *compactedGenerations) next() uint32 {
	g.last = (g.last + 1) | compactedGeneration
	return g.last
}

// A segmentWriter writes a compacted segment and its index. No log refers to the files until they are committed, so
// recovery removes them after a crash.
type segmentWriter struct {
	*volume
	state        *logState // a scratch log that tracks the output's size and index, as its active segment
	buffer       []byte    // the end of the output, not written yet
	bufferBytes  int64     // the size at which add flushes buffer
	writtenBytes *int64    // the caller's counter of bytes written
	unsynced     bool      // flush has run since the last syncWritten

	// The offsets [state.end, gapEnd) were removed and belong to gapEpoch. closeGap writes their gap batch.
	gapEnd   record.Offset
	gapEpoch record.LeaderEpoch

	changed     bool             // some batch differs from its input
	newestInput record.Timestamp // the greatest timestamp of the input segments
}

// newSegmentWriter returns a writer of a segment with the log and base offset of first, and a new
// generation. buffer is an empty slice to reuse, or nil. The files are created by the first flush.
func (cp *compactor) newSegmentWriter(first *segment, buffer []byte, bufferBytes int64, written *int64) *segmentWriter {
	state := newLogState(cp.newSegment(first.log, first.base, cp.generations.next()))
	return &segmentWriter{volume: cp.volume, state: state, buffer: buffer, bufferBytes: bufferBytes, writtenBytes: written}
}

// add takes the next input batch, in, together with kept, which is what compaction has left of it. It
// appends kept. If kept is nil, the whole batch was removed, and its offsets join the pending gap.
func (w *segmentWriter) add(in, kept record.Batch) error {
	// A gap never spans leader epochs, because followers derive them from batches.
	if kept != nil || in.LeaderEpoch() != w.gapEpoch {
		w.closeGap()
	}
	if kept == nil {
		// The output differs from the input unless in was itself a gap batch, which closeGap writes again.
		// Even then it differs if a gap is already pending, because the two are merged.
		w.changed = w.changed || !in.IsGap() || w.gapEnd > w.state.end
		w.gapEnd, w.gapEpoch = in.NextOffset(), in.LeaderEpoch()
		return nil
	}
	// The header includes the CRC of the records, so comparing headers is enough.
	w.changed = w.changed || !bytes.Equal(in[:record.HeaderSize], kept[:record.HeaderSize])
	w.append(kept)
	if int64(len(w.buffer)) < w.bufferBytes {
		return nil
	}
	n := int64(len(w.buffer))
	if err := w.flush(); err != nil {
		return err
	}
	// Send each buffer to the device by itself, because the journal's sync waits behind all that is queued there.
	if err := vfs.WriteBackRange(*w.state.active.file.Load(), w.state.size-n, n); err != nil {
		return fmt.Errorf("write back %s: %w", w.state.active.name(), err)
	}
	return nil
}

// closeGap appends one empty batch that covers the offsets removed since the last kept batch, so that
// the log's offsets stay contiguous.
func (w *segmentWriter) closeGap() {
	if w.gapEnd > w.state.end {
		w.append(record.Gap(w.state.end, w.gapEnd, w.gapEpoch))
	}
}

// append buffers a batch as it is, and updates the output's index entries, size and end offset.
func (w *segmentWriter) append(b record.Batch) {
	s := w.state
	s.openRun.add(b, s.size)
	s.advanceEnd(b, int64(len(b)), s.active.indexInterval)
	w.buffer = append(w.buffer, b...)
}

// finishInput notes that all batches of an input segment were added. If the output's append times are unknown, finish
// replaces them with the newest timestamp of the inputs.
func (w *segmentWriter) finishInput(in *segment) {
	w.newestInput = max(w.newestInput, in.info().Newest)
}

// differsFrom reports whether the output is anything but a copy of its last input: a batch has changed,
// earlier inputs were merged in, or the earliest delete horizon differs.
func (w *segmentWriter) differsFrom(last *segment) bool {
	return w.changed || last.base != w.state.start || last.times.deleteHorizon != w.state.times.deleteHorizon
}

// flush writes the buffered batches and their index entries, without syncing them.
func (w *segmentWriter) flush() error {
	s, seg := w.state, w.state.active
	if err := w.write(&seg.file, seg.name(), w.buffer, s.size-int64(len(w.buffer))); err != nil {
		return err
	}
	if err := w.write(&seg.index, seg.indexName(), encodeEntries(s.pendingEntries), s.entriesOnFile*indexEntrySize); err != nil {
		return err
	}
	s.entriesOnFile += int64(len(s.pendingEntries))
	s.pendingEntries = s.pendingEntries[:0]
	w.buffer = w.buffer[:0]
	w.unsynced = true
	return nil
}

// write writes b at pos of the output's segment or index file, which it creates if necessary.
func (w *segmentWriter) write(file *atomic.Pointer[vfs.File], name string, b []byte, pos int64) error {
	if len(b) == 0 {
		return nil
	}
	if file.Load() == nil {
		f, err := w.fs.Create(name)
		if err != nil {
			return fmt.Errorf("create %s: %w", name, err)
		}
		file.Store(&f)
	}
	if _, err := (*file.Load()).WriteAt(b, pos); err != nil {
		return fmt.Errorf("write %s at %d: %w", name, pos, err)
	}
	*w.writtenBytes += int64(len(b))
	return nil
}

// syncWritten syncs the batches written so far.
func (w *segmentWriter) syncWritten() error {
	if !w.unsynced {
		return nil
	}
	w.unsynced = false
	seg := w.state.active
	if err := (*seg.file.Load()).Sync(); err != nil {
		return fmt.Errorf("sync %s: %w", seg.name(), err)
	}
	return nil
}

// finish makes the output, w.state.active, durable and seals it.
func (w *segmentWriter) finish() error {
	s, seg := w.state, w.state.active
	w.closeGap()
	s.finishRun()
	if err := w.flush(); err != nil {
		return err
	}
	err := w.fs.SyncFiles([]vfs.File{*seg.file.Load(), *seg.index.Load()})
	if err == nil {
		err = w.fs.SyncDir(logsDir)
	}
	if err != nil {
		return fmt.Errorf("sync %s: %w", seg.name(), err)
	}
	s.times.fillUnknown(w.newestInput)
	seg.size = s.size
	seg.next = s.end
	seg.numEntries = s.entriesOnFile
	seg.maxTime = s.maxTime
	seg.times = s.times
	return nil
}

// discard is remove, but a failure fails the store.
func (w *segmentWriter) discard() error {
	if err := w.remove(); err != nil {
		return w.fail(err)
	}
	return nil
}

// remove closes and deletes the output's files. w may be nil.
func (w *segmentWriter) remove() error {
	if w == nil || w.state.active.file.Load() == nil {
		return nil
	}
	seg := w.state.active
	if err := w.removeFiles([]string{seg.name(), seg.indexName()}); err != nil {
		return err
	}
	return closeIdle(seg)
}
