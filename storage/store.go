// Package storage keeps partition logs in files. Its functions block, so hosts run them off the
// event loop, as jobs (package storage/job).
//
// All logs share one write-ahead journal, so one sync makes a commit group durable however many
// logs it appends to. Segments are written through the page cache and synced by checkpoints.
// FORMAT.md describes every file and the recovery procedure.
//
// # Terms
//
//   - The log writer is the one goroutine at a time that changes logs. Readers use a View, which is an
//     immutable snapshot of one log.
//   - The journal is a sequence of groups. A group is one numbered, atomic write of journal records. An
//     append's record either holds a copy of its batches or is an extent, which only says where in a
//     segment they are. A commit group is the appends that one journal group commits.
//   - A checkpoint is a file that describes every log. Recovery loads the last one and replays the journal
//     records that follow it.
//   - A log is a sequence of segments. The last is active and takes the appends; the others are sealed. A
//     segmentView is a segment together with its size and index state in one View.
//   - A run is the consecutive batches that one entry of a segment's index locates and checksums.
//   - A log's generation is a counter in the names of its new segment files. Each truncation or reset
//     raises it, so that a file never gets different bytes at the same position.
//   - A spare is the file of a segment that retention has deleted, kept for a later segment of the same
//     log to overwrite.
//   - A split frees the space of deleted records at the start of a log's first segment, by moving the
//     retained batches to new segments.
//   - A compacted segment is one that compaction, a repair, a split or a salvage wrote, rather than
//     appends. Its generation comes from a separate counter, which starts at compactedGeneration.
//   - A gap batch has offsets but no records. It stands for removed records, so that the log's offsets
//     stay contiguous.
//   - A partition snapshot is the broker's producer state and high watermark at some offset. Storage keeps
//     it with the log, but does not interpret it.
//   - Damage is corruption or a missing file. A repair replaces the damaged batches of a segment by copies
//     from another replica. A log in which recovery finds damage is offline (out of service): reads and
//     appends fail.
//   - A salvage rebuilds the whole store from whatever is left of its own files, for example after the
//     checkpoint or the journal was damaged. It may lose records, so it puts a salvage mark on each
//     doubtful log, which keeps that log offline.
//
// Sources: ARIES (PAPERS.md) for journal, checkpoint and replay; KIP-101 for leader epochs.
package storage

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/internal/cleaner"
	"github.com/pawlbroker/pawl/storage/journal"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Log is the writer's mutable state of one partition's log. Readers use a View instead.
type Log struct {
	state *logState
	// snapshot is the partition snapshot (producer state and high watermark), which is opaque to
	// storage. It describes the log below snapshotEnd.
	snapshot    []byte
	snapshotEnd record.Offset
	rare        *rareLogState // nil in most logs
}

// rareLogState holds the fields that few logs need, to keep Log small. It is immutable, since copies of
// a Log share it.
type rareLogState struct {
	startSnapshot []byte   // the partition snapshot at the log start offset
	mark          *logMark // set by a salvage if the log may have lost records
}

func (l *Log) rareState() rareLogState {
	if l.rare == nil {
		return rareLogState{}
	}
	return *l.rare
}

// setRareState replaces both rare fields. It allocates nothing if both are nil.
func (l *Log) setRareState(startSnapshot []byte, mark *logMark) {
	l.rare = nil
	if startSnapshot != nil || mark != nil {
		l.rare = &rareLogState{startSnapshot, mark}
	}
}

// startSnapshot returns the partition snapshot at the log start offset. It replaces snapshot when
// a truncation invalidates that.
func (l *Log) startSnapshot() []byte { return l.rareState().startSnapshot }

func (l *Log) setStartSnapshot(snapshot []byte) { l.setRareState(snapshot, l.rareState().mark) }

func (l *Log) clearSalvageMark() { l.setRareState(l.startSnapshot(), nil) }

// Store holds the partition logs of a data directory and the journal of the metadata quorum.
//
// # Concurrency
//
// The log writer (the job.Logs queue) is the one goroutine at a time that may call Begin, Commit,
// Truncate, Reset, Since, Delete, RaiseStart, Edit, Swap, Patch, SwapRewrite, Split, Flush,
// Upgrade, Export, Import, SetCheckpointOptions, BeginCheckpoint, Close and View. A commit group is in flight from Begin
// until Group.Finish, which other goroutines may call, in the order of the Begin calls. Every method
// in that list except Begin requires that no group is in flight. FinishCheckpoint, Compact and
// SaveQuorum may each run on another goroutine. A View may be used on any goroutine.
//
// # Invariants
//
//   - The last durable checkpoint and the journal after it determine every log. Each change is
//     committed by one journal group, except for a split, which is committed by a checkpoint.
//   - A journal file is recycled only after a durable checkpoint has superseded it. A checkpoint
//     is written only after the segments that it describes are synced.
//   - A segment is removed only when replay no longer reads it for an existing log.
//   - Bytes that a View exposes may disappear, but never change, except that Patch restores
//     corrupt ones. After a truncation, reset or deletion, appends go to a file of a new
//     generation.
//   - The in-memory logs include the commit groups in flight, so they may be ahead of the journal.
//   - ErrNoSpace leaves the logs unchanged and the store usable. Any other failed write or sync
//     fails the store permanently.
type Store struct {
	fs     vfs.FS
	cfg    Config
	volume *volume // the file system and index interval that all segments share

	// The fields from here to checkpointBytes belong to the log writer.
	journal *journal.Journal
	logs    map[LogID]*Log
	// sortedIDsCache caches the sorted keys of logs. Adding or deleting a log must reset it to nil.
	sortedIDsCache []LogID
	// logsDirDirty is set if the logs directory may have entries that are not synced.
	logsDirDirty bool
	// dirtySegments lists the segments written since the last checkpoint began. A segment is in it while
	// its dirty flag is set.
	dirtySegments []*segment
	// obsolete lists the files dropped since the last checkpoint began. The next checkpoint removes
	// them.
	obsolete []obsoleteFile
	// deletedGenerations holds the generation with which a deleted log starts if its id is used
	// again, so that it does not reuse the names of files that still exist. An entry stays until a
	// checkpoint has durably removed those files.
	deletedGenerations map[LogID]uint32
	// deletedAtCheckpoint is a copy of deletedGenerations from when the last checkpoint began. Once
	// that checkpoint has finished, these entries can be dropped from deletedGenerations.
	deletedAtCheckpoint map[LogID]uint32

	// strayFiles lists the unreferenced files of logs that were corrupt when the store was opened.
	// They are kept for a salvage until the log is repaired, reset or deleted.
	strayFiles map[LogID][]string
	// failedFirstAppends holds the base offset of each new log whose first append hit a full disk.
	// Such a log is not in logs, and may be created by an append only at that offset.
	failedFirstAppends map[LogID]record.Offset

	// unsynced holds the logs that may have batches that are neither synced nor copied to the journal
	// (see unsynced.go), each with the checkpoint that will sync the last of them.
	unsynced map[LogID]checkpointNumber

	options CheckpointOptions
	// base describes the full checkpoint on which incremental ones build: they hold only the logs that have changed
	// since it (see checkpoint_incremental.go). It is nil unless checkpoints may be incremental.
	base *checkpointBase
	// held is nil once hasUnreadableLog has found none.
	held *heldJournal

	upgraded        bool             // checkpoints use the newest format; never reset
	lastBegun       checkpointNumber // the last checkpoint begun, which may not be durable yet
	checkpointBytes int64            // size of the last checkpoint begun

	// Owned by the caller of Compact, Swap and StopCompaction.
	pass                    *compactionPass // the compaction in progress, or nil
	cleaner                 cleaner.Cleaner
	lastCompactedGeneration uint32 // generation of the last segment written by a segmentWriter

	rewrite *segmentRewrite // owned by the caller of Rewrite, SwapRewrite and StopRewrite
	split   *pendingSplit   // owned by the caller of CopyTail and Split

	reuse reusePool // the spares, and the segments that have reused one

	quorum quorumJournal // belongs to the caller of SaveQuorum

	beginMu  sync.Mutex // held by Begin and rollBack
	inFlight inFlightGroups

	checkpointMu sync.Mutex // held while a checkpoint is written; acquired before mu
	// mu guards the fields below.
	mu sync.Mutex
	// fatalErr is the first fatal error. Once set, it never changes.
	fatalErr            error
	begunCheckpoint     *pendingCheckpoint // waits for FinishCheckpoint, or nil
	abandonedCheckpoint *pendingCheckpoint // hit a full disk; the next checkpoint inherits its work
	checkpointFinished  bool               // the last attempt to finish a checkpoint succeeded; reset when one begins

	lastFinished checkpointNumber // the last durable checkpoint; at most lastBegun
	durableBase  checkpointNumber // the last full checkpoint that was durably copied to the base file
}

// View returns the current state of a log. It returns ErrUnknownLog for a log that was never
// appended to, or was deleted.
func (s *Store) View(id LogID) (View, error) {
	l := s.logs[id]
	if l == nil {
		return View{}, fmt.Errorf("log %s: %w", id, ErrUnknownLog)
	}
	return View{l.state}, nil
}

// Upgrade permanently switches checkpoints to the newest format. Until it is called, or compaction
// is used, the previous release can read the directory.
func (s *Store) Upgrade() { s.upgraded = true }

// fail makes the store reject all further operations, unless err is nil, and returns err. After a
// failed write or sync the contents of the files are unknown, and a successful retry would not
// prove otherwise.
func (s *Store) fail(err error) error {
	if err == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fatalErr == nil {
		assert.Reached("storage: store failed permanently")
		s.fatalErr = err
	}
	return err
}

// failUnlessFull calls fail unless err is ErrNoSpace, which the store survives.
func (s *Store) failUnlessFull(err error) error {
	if errors.Is(err, ErrNoSpace) {
		return err
	}
	return s.fail(err)
}

// checkUsable returns an error if the store has failed or is closed.
func (s *Store) checkUsable() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fatalErr != nil {
		return fmt.Errorf("store closed after an error: %w", s.fatalErr)
	}
	return nil
}

// sortedLogIDs returns the ids of all logs in ascending order.
func (s *Store) sortedLogIDs() []LogID {
	if s.sortedIDsCache == nil {
		s.sortedIDsCache = sortedIDs(s.logs)
	}
	return s.sortedIDsCache
}

func sortedIDs[V any](byID map[LogID]V) []LogID {
	return slices.SortedFunc(maps.Keys(byID), compareLogIDs)
}

// compareLogIDs orders two different ids.
func compareLogIDs(a, b LogID) int {
	if a.Less(b) {
		return -1
	}
	return 1
}

// newSegment returns a segment without creating or opening its files.
func (s *Store) newSegment(id LogID, base record.Offset, generation uint32) *segment {
	return &segment{volume: s.volume, log: id, base: base, generation: generation}
}

// createFile creates a segment file or an index file.
func (s *Store) createFile(name string) (*vfs.File, error) {
	f, err := s.fs.Create(name)
	if err != nil {
		return nil, fmt.Errorf("create %s: %w", name, err)
	}
	s.logsDirDirty = true
	return &f, nil
}

// markDirty makes the next checkpoint sync a segment.
func (s *Store) markDirty(seg *segment) {
	if !seg.dirty {
		seg.dirty = true
		s.dirtySegments = append(s.dirtySegments, seg)
	}
}

// writeIndex writes entries to a segment's index, starting at entry number firstEntry.
func (s *Store) writeIndex(seg *segment, firstEntry int64, entries []indexEntry) error {
	if len(entries) == 0 {
		return nil
	}
	if firstEntry == 0 && seg.index.Load() == nil {
		f, err := s.createFile(seg.indexName())
		if err != nil {
			return err
		}
		seg.index.Store(f)
	}
	f, err := seg.openIndex()
	if err != nil {
		return err
	}
	s.markDirty(seg)
	if _, err := f.WriteAt(encodeEntries(entries), firstEntry*indexEntrySize); err != nil {
		return fmt.Errorf("write %s: %w", seg.indexName(), err)
	}
	return nil
}
