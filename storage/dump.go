package storage

import (
	"fmt"
	"io"
	"strings"

	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/internal/journal"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Dump writes a file of a data directory as text. describeQuorum formats a record of the
// quorum journal. A partly corrupt file is dumped up to the corruption, whose position is in the
// error.
func Dump(fsys vfs.FS, name string, w io.Writer, describeQuorum func([]byte) string) error {
	switch {
	case name == checkpointName || name == baseName:
		return dumpCheckpoint(fsys, name, w)
	case isSpareName(name):
		_, err := fmt.Fprintln(w, "spare: a deleted segment that awaits reuse")
		return err
	case strings.HasSuffix(name, markerSuffix):
		_, err := fmt.Fprintln(w, "marker: the segment of this name overwrites a deleted one")
		return err
	case name == cleanMarkerName:
		b, err := checkpoint.Read(fsys, name)
		if err != nil {
			return err
		}
		marker, _ := decodeCleanMarker(b)
		_, err = fmt.Fprintf(w, "clean: journal ends with group %d, quorum with group %d\n", marker.journal, marker.quorum)
		return err
	case name == journalDir: // the marker of a journal on another volume, which is text
		b, err := checkpoint.Read(fsys, name)
		if err == nil {
			_, err = w.Write(b)
		}
		return err
	case name == syncedGroupName:
		b, err := readAll(fsys, name)
		if err == nil {
			_, err = fmt.Fprintf(w, "the journal is synced through group %d\n", decodeSyncedGroup(b))
		}
		return err
	case strings.HasSuffix(name, ".index"):
		return dumpIndex(fsys, name, w)
	case strings.HasSuffix(name, ".log"):
		return dumpSegment(fsys, name, w)
	case strings.HasSuffix(name, ".journal"):
		describe := describeRecord
		if strings.HasPrefix(name, quorumDir+"/") {
			describe = describeQuorum
		}
		return dumpJournal(fsys, name, w, describe)
	}
	return fmt.Errorf("%s: not a pawl data file", name)
}

func readAll(fsys vfs.FS, name string) ([]byte, error) {
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, fmt.Errorf("size of %s: %w", name, err)
	}
	b := make([]byte, size)
	if n, err := f.ReadAt(b, 0); int64(n) < size {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return b, nil
}

func dumpJournal(fsys vfs.FS, name string, w io.Writer, describe func([]byte) string) error {
	b, err := readAll(fsys, name)
	if err != nil {
		return err
	}
	seq, first, err := journal.DecodeFile(b, func(g journal.Group) error {
		_, err := fmt.Fprintf(w, "group %d at %d: %d bytes, %d records, durable through %d, reset=%t\n",
			g.Number, g.Pos, g.Size, len(g.Records), g.Durable, g.Reset)
		for _, r := range g.Records {
			if err == nil {
				_, err = fmt.Fprintf(w, "  %s\n", describe(r))
			}
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	_, err = fmt.Fprintf(w, "file %d of %d bytes, first group %d\n", seq, len(b), first)
	return err
}

// describeRecord formats a record of the log journal.
func describeRecord(b []byte) string {
	r, err := decodeJournalRecord(b)
	if err != nil {
		return fmt.Sprintf("%v: %x", err, b)
	}
	location := fmt.Sprintf("log=%s segment=%d.%d pos=%d", r.log, r.base, r.generation, r.pos)
	switch r.kind {
	case kindBatches:
		first, _, err := record.Peek(r.batches)
		if err != nil {
			return fmt.Sprintf("batches %s bytes=%d: %v", location, len(r.batches), err)
		}
		return fmt.Sprintf("batches %s bytes=%d first=%d", location, len(r.batches), first.BaseOffset())
	case kindExtent:
		return fmt.Sprintf("extent %s bytes=%d offsets=[%d,%d) headers=%#08x", location, r.extentBytes, r.firstOffset, r.offset, r.headersCRC)
	case kindUnsynced:
		return fmt.Sprintf("unsynced %s bytes=%d offsets=[%d,%d) headers=%#08x", location, r.extentBytes, r.firstOffset, r.offset, r.headersCRC)
	case kindSynced:
		return fmt.Sprintf("synced log=%s offset=%d", r.log, r.offset)
	case kindWatermark:
		return fmt.Sprintf("watermark log=%s offset=%d", r.log, r.offset)
	case kindTruncate:
		if !r.shortensSegment {
			return fmt.Sprintf("truncate log=%s end=%d generation=%d", r.log, r.offset, r.nextGeneration)
		}
		return fmt.Sprintf("truncate %s end=%d generation=%d entries=%d", location, r.offset, r.nextGeneration, r.entries)
	case kindReset:
		return fmt.Sprintf("reset log=%s start=%d generation=%d", r.log, r.offset, r.nextGeneration)
	case kindRoll:
		return fmt.Sprintf("roll log=%s segment=%d.%d", r.log, r.base, r.generation)
	case kindReplace:
		return fmt.Sprintf("replace log=%s segment=%d.%d bytes=%d next=%d entries=%d max_timestamp=%d",
			r.log, r.base, r.generation, r.pos, r.offset, r.entries, r.maxTime)
	case kindCompaction:
		return fmt.Sprintf("compaction log=%s %s", r.log, r.compaction.describe())
	case kindDelete:
		return fmt.Sprintf("delete log=%s", r.log)
	}
	// The only remaining kind is kindStart.
	return fmt.Sprintf("start log=%s offset=%d", r.log, r.offset)
}

func dumpIndex(fsys vfs.FS, name string, w io.Writer) error {
	b, err := readAll(fsys, name)
	if err != nil {
		return err
	}
	for pos := 0; pos < len(b); pos += indexEntrySize {
		e, err := decodeEntry(b[pos:])
		if err != nil {
			return fmt.Errorf("%s at %d: %w", name, pos, err)
		}
		if _, err := fmt.Fprintf(w, "first=%d pos=%d len=%d batches=%d max_timestamp=%d frames=%#08x\n",
			e.firstOffset, e.pos, e.len, e.numBatches, e.maxTime, e.framesCRC); err != nil {
			return err
		}
	}
	return nil
}

func dumpSegment(fsys vfs.FS, name string, w io.Writer) error {
	b, err := readAll(fsys, name)
	if err != nil {
		return err
	}
	marker, err := findMarker(fsys, name)
	if err != nil {
		return err
	}
	for rest := b; len(rest) > 0; {
		pos := len(b) - len(rest)
		var batch record.Batch
		batch, rest, err = record.Cut(rest)
		// In a reused file, the segment ends at the first batch that is invalid or old enough to be stale.
		if marker != nil && (err != nil || marker.rejects(batch)) {
			_, err := fmt.Fprintf(w, "pos=%d bytes=%d not shown: the file is reused, and may end with deleted data\n", pos, len(b)-pos)
			return err
		}
		if err != nil {
			return fmt.Errorf("%s at %d: %w", name, pos, err)
		}
		if _, err := fmt.Fprintf(w, "pos=%d bytes=%d offsets=[%d,%d) epoch=%d attributes=%#x max_timestamp=%d producer=%d/%d sequence=%d%s\n",
			pos, len(batch), batch.BaseOffset(), batch.NextOffset(), batch.LeaderEpoch(), batch.Attributes(), batch.MaxTimestamp(),
			batch.ProducerID(), batch.ProducerEpoch(), batch.BaseSequence(), describeCompacted(batch)); err != nil {
			return err
		}
	}
	return nil
}

// findMarker returns the marker of a segment whose file is reused, or nil. The marker's name holds newestStale, the
// greatest timestamp of the deleted segment's batches.
func findMarker(fsys vfs.FS, segmentName string) (*reusedFile, error) {
	names, err := fsys.List(logsDir)
	prefix := strings.TrimSuffix(segmentName, "log")
	for _, name := range names {
		if _, newestStale, ok := parseMarkerName(name); ok && strings.HasPrefix(logsDir+"/"+name, prefix) {
			return &reusedFile{newestStale: newestStale}, nil
		}
	}
	return nil, err
}

// describeCompacted formats the changes that compaction has made to a batch, if any.
func describeCompacted(b record.Batch) (text string) {
	if b.IsGap() {
		return " gap"
	}
	// The batch has fewer records than offsets, so compaction has removed some.
	if b.Count() <= b.LastOffsetDelta() {
		text = fmt.Sprintf(" records=%d", b.Count())
	}
	if b.DeleteHorizon() {
		text += fmt.Sprintf(" delete_horizon=%d", b.BaseTimestamp())
	}
	return text
}

func (c Compaction) describe() string {
	return fmt.Sprintf("clean=%d purged=%d reach=%d", c.Clean, c.Purged, c.Reach)
}

func dumpCheckpoint(fsys vfs.FS, name string, w io.Writer) error {
	b, err := checkpoint.Read(fsys, name)
	if err != nil {
		return err
	}
	c, err := newLogSet(fsys).loadCheckpoint(fsys, b)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	fmt.Fprintf(w, "journal from file %d, group %d; an index entry per %d bytes\n", c.firstJournalFile, c.lastGroup+1, c.indexInterval)
	for _, l := range c.logs {
		v := l.state
		// "deleted" is the partition snapshot at the log start offset, which covers the deleted records.
		fmt.Fprintf(w, "log=%s offsets=[%d,%d) generation=%d epochs=%v snapshot=%d bytes at %d deleted=%d bytes",
			v.logID(), v.start, v.end, v.generation, v.epochs, partsSize(l.snapshot.parts()), l.snapshotEnd, partsSize(l.startSnapshot().parts()))
		if l.watermark.isSet {
			fmt.Fprintf(w, " watermark=%d", l.watermark.offset)
		}
		if v.compaction != (Compaction{}) {
			fmt.Fprintf(w, " %s", v.compaction.describe())
		}
		if damage := l.reportedDamage(); damage != nil {
			fmt.Fprintf(w, " damage=%q", damage)
		}
		fmt.Fprintln(w)
		for i := range v.numSegments() {
			p := v.segmentAt(i)
			if _, err := fmt.Fprintf(w, "  segment=%d.%d bytes=%d next=%d entries=%d max_timestamp=%d\n",
				p.seg.base, p.seg.generation, p.size, p.next, p.entriesOnFile, p.maxTime); err != nil {
				return err
			}
		}
	}
	return nil
}
