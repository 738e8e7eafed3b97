package storage

import (
	"errors"
	"fmt"
	"sync"

	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/internal/journal"
	"github.com/pawlbroker/pawl/storage/record"
)

// Store holds the partition logs of a data directory and the journal of the metadata quorum.
//
// # Concurrency
//
// FinishCheckpoint and SaveQuorum may each run on a goroutine of its own, and so may Compact, Rewrite, CopyTail and
// their Stop methods together. ReuseStatus may run on any. All other methods belong to the log writer, and all of those
// except Begin require that no commit group is in flight.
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
	// Each part has the state and the methods of one goroutine, and no pointer to the Store. The methods of Store
	// itself are those that need several parts.
	logWriter         // job.Logs
	checkpointStarter // job.Logs
	checkpointWriter  // job.Background
	compactor         // job.Background
	quorumJournal     // job.Quorum
	reusePool         // shared
	*volume           // shared
}

func newStore(cfg Config, logs *logSet, j *journal.Journal) *Store {
	v, queue := logs.volume, new(checkpointQueue)
	s := &Store{volume: v, reusePool: reusePool{volume: v}, compactor: compactor{volume: v}}
	// A killed process may have left unsynced entries in the logs directory.
	files := &segmentFiles{volume: v, reuse: &s.reusePool, logsDirDirty: true, writeBehind: newWriteBehind(cfg), strayFiles: map[LogID][]string{}}
	s.logWriter = logWriter{
		logSet: logs, cfg: cfg, journal: j, files: files, checkpoints: queue,
		failedFirstAppends: map[LogID]record.Offset{}, unsynced: map[LogID]checkpointNumber{},
	}
	s.checkpointStarter = checkpointStarter{logSet: logs, writer: &s.logWriter, files: files, queue: queue}
	s.checkpointWriter = checkpointWriter{volume: v, queue: queue, reuse: &s.reusePool, recycleJournal: j.Recycle}
	s.quorumJournal = quorumJournal{volume: v, cfg: cfg}
	return s
}

// Close writes a checkpoint and the clean-shutdown marker, unless an unreadable log prevents
// checkpoints. On ErrNoSpace the store stays open; exiting without closing it loses no data.
func (s *Store) Close(snapshots []Snapshot) error {
	if err := s.StopCompaction(); err != nil {
		return err
	}
	if err := s.StopRewrite(); err != nil {
		return err
	}
	// A closed directory has a full checkpoint, and no deleted data.
	s.options = CheckpointOptions{}
	if err := s.BeginCheckpoint(snapshots); err != nil {
		return err
	}
	if err := s.FinishCheckpoint(); err != nil {
		return err
	}
	if !s.hasUnreadableLog() {
		marker := cleanMarker{journal: s.logWriter.journal.Last(), quorum: s.quorumJournal.journal.Last()}
		if err := checkpoint.Write(s.fs, cleanMarkerName, marker.encode()); err != nil {
			return s.failUnlessFull(err)
		}
	}
	err := errors.Join(s.logWriter.journal.Close(), s.quorumJournal.journal.Close())
	// This is not a failure: it makes every later call return an error.
	s.fail(errors.New("store closed"))
	return err
}

// A logWriter changes logs, and commits each change with one journal group.
type logWriter struct {
	*logSet
	cfg     Config
	journal *journal.Journal
	files   *segmentFiles

	// failedFirstAppends holds the base offset of each new log whose first append hit a full disk. Such a log is not
	// in logs, and an append may create it only at that offset.
	failedFirstAppends map[LogID]record.Offset
	// unsynced holds the logs that may have unsynced extents, each with the checkpoint that will sync the last.
	unsynced map[LogID]checkpointNumber

	checkpoints *checkpointQueue
	lastBegun   checkpointNumber // may not be durable yet
	base        *checkpointBase  // nil unless checkpoints may be incremental

	beginMu  sync.Mutex // excludes Begin while Group.Finish rolls back on another goroutine
	inFlight inFlightGroups
}

// View returns the current state of a log. It returns ErrUnknownLog for a log that was never
// appended to, or was deleted.
func (lw *logWriter) View(id LogID) (View, error) {
	l := lw.logs[id]
	if l == nil {
		return View{}, fmt.Errorf("log %s: %w", id, ErrUnknownLog)
	}
	return View{l.state}, nil
}

// commitRecords appends records to the journal as one group, and syncs it.
func (lw *logWriter) commitRecords(records ...journalRecord) error {
	var d journal.Draft
	d.Begin(0)
	for _, r := range records {
		lw.markChanged(r.log)
		b := r.encode()
		copy(d.Add(len(b)), b)
	}
	if err := lw.journal.Append(&d); err != nil {
		return err
	}
	return lw.journal.Sync()
}
