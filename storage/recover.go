package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/internal/journal"
	"github.com/pawlbroker/pawl/storage/journaldir"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const spareJournals = 2 // minimum number of journal files kept for reuse

func (c Config) journalConfig() journal.Config {
	return journal.Config{FileBytes: c.JournalFileBytes, GrowBytes: c.JournalGrowBytes, Spares: spareJournals + int(c.ExtraJournals)}
}

// Open recovers the store of a data directory from the last checkpoint and the journal after it.
// Corruption of the checkpoint or the journal is an error. Corruption of a single log is reported
// in its RecoveredLog, as is an I/O error in reading it; the next Open tries that log again.
// Recovery is idempotent, so a crash during Open is safe.
func Open(fsys vfs.FS, cfg Config) (*Store, Recovered, error) {
	var recovered Recovered
	if err := completeSalvage(fsys); err != nil {
		return nil, recovered, err
	}
	if err := journaldir.Of(fsys).Prepare(); err != nil {
		return nil, recovered, err
	}
	salvageDir, err := settleAwaitedJournal(fsys, cfg)
	if err != nil {
		return nil, recovered, err
	}
	recovered.SalvageDir = salvageDir
	checkpointPayload, err := checkpoint.Read(fsys, checkpointName)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		recovered.Missing = true
		checkpointPayload, err = initDirectory(fsys, cfg)
	case err == nil:
		err = prepareDirectory(fsys, cfg)
	}
	if err != nil {
		return nil, recovered, err
	}
	replayed, err := newReplay(fsys, checkpointPayload)
	if err != nil {
		return nil, recovered, err
	}
	from := replayed.from
	from.Buffer = &journal.Buffer{Map: true} // for both readings of the journal
	defer from.Buffer.Release()
	if salvageDir != awaitedDir {
		if err := moveJournal(fsys, from); err != nil {
			return nil, recovered, withJournalPath(fsys, err)
		}
	}
	logJournal, err := replayed.openJournal(cfg.journalConfig(), from)
	if err != nil {
		return nil, recovered, withJournalPath(fsys, err)
	}
	logFiles, err := replayed.finish(logJournal.Seq(), logJournal.Pos())
	if err != nil {
		return nil, recovered, withJournalPath(fsys, err)
	}
	if err := claimJournal(fsys, logJournal); err != nil {
		return nil, recovered, err
	}
	recovered.Clean = replayed.hasMarker && replayed.marker.journal == logJournal.Last() // otherwise the marker is stale

	s := newStore(cfg, replayed.set, logJournal)
	if err := s.quorumJournal.open(replayed.marker, &recovered); err != nil {
		return nil, recovered, err
	}
	// The marker proves where both journals end. A start that has failed before this point leaves it for the next.
	if err := removeCleanMarker(fsys); err != nil {
		return nil, recovered, err
	}

	r := &recovery{replay: replayed, writer: &s.logWriter, files: s.logWriter.files, generations: &s.compactor.generations, firstStart: recovered.Missing}
	if err := r.reconcileFiles(logFiles, from); err != nil {
		return nil, recovered, err
	}
	if err := r.recoverUnsynced(); err != nil {
		return nil, recovered, err
	}
	recovered.Groups, recovered.Bytes, recovered.Spares = r.groups, r.bytes, r.spares
	if recovered.Logs, err = r.recoveredLogs(); err != nil {
		return nil, recovered, err
	}
	s.holdJournal(r, from)
	return s, recovered, nil
}

// initDirectory initializes an empty directory. It writes the checkpoint before any data, so that data
// without a checkpoint proves that the checkpoint was lost. One directory sync covers the
// checkpoint, the subdirectories and the files that the host has written next to them.
func initDirectory(fsys vfs.FS, cfg Config) ([]byte, error) {
	if err := requireUnused(fsys); err != nil {
		return nil, err
	}
	if err := makeDirectories(fsys); err != nil {
		return nil, err
	}
	// Replay starts at journal file 1, after group 0, and there are no logs.
	payload := encodeCheckpointHeader(cfg.IndexIntervalBytes, 1, 0, 0)
	return payload, checkpoint.Write(fsys, checkpointName, payload)
}

// requireUnused reports the checkpoint as lost if the directory has other files of a store.
func requireUnused(fsys vfs.FS) error {
	names, err := fsys.List("")
	if err != nil {
		return fmt.Errorf("list the data directory: %w", err)
	}
	if slices.Contains(names, cleanMarkerName) {
		return &CorruptionError{File: checkpointName, What: "missing, but a clean-shutdown marker exists"}
	}
	used, err := usedDirectory(fsys)
	if used != "" {
		return &CorruptionError{File: checkpointName, What: "missing, but data files exist in " + used}
	}
	return err
}

// prepareDirectory prepares a directory that already has a checkpoint.
func prepareDirectory(fsys vfs.FS, cfg Config) error {
	if err := fsys.Remove(checkpointName + checkpoint.Suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove incomplete checkpoint: %w", err)
	}
	// A missing subdirectory is harmless if the first start crashed before it was durable, and it is created below. But
	// all three are durable before any of them gets a file. So if the journal or logs directory has files and the
	// quorum directory does not exist, the node has lost its metadata log. That is an error, unless the node can copy
	// that log from other voters (ReplaceCorruptQuorum).
	dirWithFiles, err := usedDirectory(fsys)
	if err == nil && dirWithFiles != "" && dirWithFiles != quorumDir && !cfg.ReplaceCorruptQuorum {
		// usedDirectory tries the quorum directory first, so that one is either empty or missing. Find out which.
		var names []string
		if names, err = fsys.List(""); err == nil && !slices.Contains(names, quorumDir) {
			err = fmt.Errorf("%w: the directory %s is missing", ErrCorruptQuorum, quorumDir)
		}
	}
	if err == nil {
		err = makeDirectories(fsys)
	}
	if err != nil {
		return err
	}
	// The rename of the checkpoint may never have been synced. The previous checkpoint must not
	// reappear once the store changes, in particular once it recycles journal files.
	if err := fsys.SyncDir(""); err != nil {
		return fmt.Errorf("sync the data directory: %w", err)
	}
	return nil
}

// usedDirectory returns the first of the quorum, journal and logs directories that contains files, or "". A
// missing directory counts as empty.
func usedDirectory(fsys vfs.FS) (string, error) {
	for _, dir := range []string{quorumDir, journalDir, logsDir} {
		names, err := fsys.List(dir)
		if err != nil {
			return "", fmt.Errorf("list %s: %w", dir, err)
		}
		if len(names) > 0 {
			return dir, nil
		}
	}
	return "", nil
}

func makeDirectories(fsys vfs.FS) error {
	for _, dir := range []string{logsDir, journalDir, quorumDir} {
		if err := fsys.Mkdir(dir); err != nil {
			return fmt.Errorf("create %s: %w", dir, err)
		}
	}
	return nil
}

// readCleanMarker reads the clean-shutdown marker. An unreadable marker counts as missing.
func readCleanMarker(fsys vfs.FS) (marker cleanMarker, clean bool) {
	b, err := checkpoint.Read(fsys, cleanMarkerName)
	if err == nil {
		return decodeCleanMarker(b)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		assert.Reached("storage: unreadable clean-shutdown marker ignored")
	}
	return marker, false
}

// removeCleanMarker durably removes the clean-shutdown marker, before the store changes.
func removeCleanMarker(fsys vfs.FS) error {
	err := fsys.Remove(cleanMarkerName)
	if err == nil {
		err = fsys.SyncDir("")
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", cleanMarkerName, err)
	}
	return nil
}

// recoveredLogs describes the logs for the result of Open.
func (r *replay) recoveredLogs() ([]RecoveredLog, error) {
	var out []RecoveredLog
	for _, id := range r.set.sortedLogIDs() {
		l := r.logs[id]
		v := View{l.state}
		rec := RecoveredLog{ID: id, View: v, Snapshot: l.snapshot.bytes()}
		if parts := l.snapshot.parts(); slices.ContainsFunc(parts, Part.IsShared) {
			rec.SnapshotParts = parts
		}
		if l.state.knowsProducers() {
			var err error
			if rec.After, err = l.batchesAfterSnapshot(); err != nil {
				return nil, err
			}
		}
		if l.watermark.isSet {
			rec.Watermark, rec.HasWatermark = l.watermark.offset, true
		}
		rec.Corruption = l.reportedDamage()
		rec.Unread = l.state.unreadable
		rec.Incomplete = l.state.incomplete
		rec.TailLost = l.tailLost && l.state.damage == nil
		out = append(out, rec)
	}
	return out, nil
}

// knowsProducers reports whether recovery gives the partition the batches after its snapshot. Otherwise a newer snapshot would
// lack those, and hide them from a salvage. An incomplete log will be repaired in place, so it needs them as an intact one does.
func (s *logState) knowsProducers() bool { return s.damage == nil || s.incomplete }

// batchesAfterSnapshot returns the batches appended since the log's partition snapshot, from which the partition
// rebuilds its producer state. Corruption or a failed read takes the log offline, and is not returned.
func (l *replayedLog) batchesAfterSnapshot() ([]BatchInfo, error) {
	// Replay has collected the batches from batchesFrom on in l.batches. If the snapshot is older, read those
	// in between from the segments. condensedBatches drops old ones that do not affect producer state.
	var before condensedBatches
	if l.snapshotEnd < l.batchesFrom && l.snapshotEnd < l.state.end {
		assert.Reached("storage: batches since an older snapshot read from segments")
		err := View{l.state}.Batches(l.snapshotEnd, func(b BatchInfo) bool {
			if b.BaseOffset < l.batchesFrom {
				before.add(b)
			}
			return b.BaseOffset < l.batchesFrom
		})
		if isCorruptionError(err) || isDiskError(err) {
			l.setDamage(err)
			return nil, nil
		}
		if err != nil {
			return nil, fmt.Errorf("batches of log %s: %w", l.state.logID(), err)
		}
	}
	// Drop the batches that the snapshot already covers.
	for len(l.batches) > 0 && l.batches[0].LastOffset < l.snapshotEnd {
		l.batches = l.batches[1:]
	}
	return slices.Insert(l.batches, 0, before.list()...), nil
}

// setDamage takes a log offline. It keeps the first cause. A failed read also marks the log as unreadable,
// which prevents checkpoints, so that the next Open tries again.
func (l *replayedLog) setDamage(err error) {
	if l.state.damage != nil {
		return
	}
	readFailed := isDiskError(err)
	if readFailed {
		assert.Reached("storage: log unreadable at recovery")
	} else {
		assert.Reached("storage: log corrupt at recovery")
	}
	var d *CorruptionError
	if !errors.As(err, &d) {
		d = &CorruptionError{File: l.state.active.name(), What: err.Error()}
	}
	v := *l.state
	v.damage = d
	v.unreadable = readFailed
	l.state = &v
}

func stringSet(names []string) map[string]bool {
	result := make(map[string]bool, len(names))
	for _, name := range names {
		result[name] = true
	}
	return result
}
