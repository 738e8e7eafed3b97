package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/journal"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const spareJournals = 2 // minimum number of journal files kept for reuse

func (c Config) journal() journal.Config {
	return journal.Config{FileBytes: c.JournalFileBytes, GrowBytes: c.JournalGrowBytes, Spares: spareJournals + int(c.ExtraJournals)}
}

// Open recovers the store of a data directory from the last checkpoint and the journal after it.
// Corruption of the checkpoint or the journal is an error. Corruption of a single log is reported
// in its RecoveredLog, as is an I/O error in reading it; the next Open tries that log again.
// Recovery is idempotent, so a crash during Open is safe.
func Open(fsys vfs.FS, cfg Config) (*Store, Recovered, error) {
	s := &Store{fs: fsys, cfg: cfg, logs: map[LogID]*Log{}, deletedGenerations: map[LogID]uint32{}, keptFiles: map[LogID][]string{},
		unsynced: map[LogID]checkpointNumber{}, quorum: quorumJournal{fs: fsys, cfg: cfg}}
	s.logsDirDirty = true // a killed process may have left unsynced entries
	var out Recovered
	// A salvage rebuilds a corrupt store. If a crash has interrupted one, install the rest of its files.
	if err := completeSalvage(fsys); err != nil {
		return nil, out, err
	}
	payload, err := checkpoint.Read(fsys, checkpointName)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		out.Missing = true
		payload, err = firstStart(fsys, cfg)
	case err == nil:
		err = laterStart(fsys, cfg)
	}
	if err != nil {
		return nil, out, err
	}
	c, err := s.decode(payload)
	if err != nil {
		return nil, out, &DamageError{File: checkpointName, What: err.Error()}
	}
	mark, clean := readClean(fsys)
	from, err := journalStart(fsys, c, mark, clean)
	if err != nil {
		return nil, out, err
	}
	// Opening the journal replays it: r.group applies each group to the logs in memory.
	r := newReplay(s, c)
	if s.journal, err = journal.Open(fsys, journalDir, s.cfg.journal(), from, r.group); err != nil {
		return nil, out, err
	}
	// The names of the segment files may prove that the journal has lost its last groups.
	if err := r.checkGenerations(s.journal.Seq(), s.journal.Pos()); err != nil {
		return nil, out, err
	}
	out.Clean = clean && mark.journal == s.journal.Last() // otherwise the marker is stale
	if err := s.quorum.open(mark, &out); err != nil {
		return nil, out, err
	}
	// The clean-shutdown marker proves where both journals end. It is removed only now, so that a start
	// that has failed earlier leaves that proof for the next one.
	if err := removeClean(fsys); err != nil {
		return nil, out, err
	}
	if err := r.reconcileFiles(from); err != nil {
		return nil, out, err
	}
	// Appends with pawl.flush=os may not be durable. Sync those that survived, and truncate the others.
	if err := r.recoverUnsynced(); err != nil {
		return nil, out, err
	}
	out.Groups, out.Bytes = r.groups, r.bytes
	if out.Logs, err = r.recovered(); err != nil {
		return nil, out, err
	}
	return s, out, nil
}

// firstStart initializes an empty directory. It writes the checkpoint before any data, so that data
// without a checkpoint proves that the checkpoint was lost. One directory sync covers the
// checkpoint, the subdirectories and the files that the host has written next to them.
func firstStart(fsys vfs.FS, cfg Config) ([]byte, error) {
	if err := requireUnused(fsys); err != nil {
		return nil, err
	}
	if err := makeDirectories(fsys); err != nil {
		return nil, err
	}
	// Replay starts at journal file 1, after group 0, and there are no logs.
	payload := encodeCheckpointHead(cfg.IndexIntervalBytes, 1, 0, 0)
	return payload, checkpoint.Write(fsys, checkpointName, payload)
}

// requireUnused reports the checkpoint as lost if the directory has other files of a store.
func requireUnused(fsys vfs.FS) error {
	names, err := fsys.List("")
	if err != nil {
		return fmt.Errorf("list the data directory: %w", err)
	}
	if slices.Contains(names, cleanName) {
		return &DamageError{File: checkpointName, What: "missing, but a clean-shutdown marker exists"}
	}
	used, err := usedDirectory(fsys)
	if used != "" {
		return &DamageError{File: checkpointName, What: "missing, but data files exist in " + used}
	}
	return err
}

// laterStart prepares a directory that already has a checkpoint.
func laterStart(fsys vfs.FS, cfg Config) error {
	if err := fsys.Remove(checkpointName + checkpoint.Suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove incomplete checkpoint: %w", err)
	}
	// A crash during the first start may have left the checkpoint without all subdirectories, so they are
	// created again below. But once any of them has a file they are all durable. If the journal or the logs
	// have files and the quorum directory is missing, it was therefore lost. Only a node that can copy the
	// metadata log from other voters (ReplaceCorruptQuorum) may start without it.
	used, err := usedDirectory(fsys)
	if err == nil && used != "" && used != quorumDir && !cfg.ReplaceCorruptQuorum {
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

// readClean reads the clean-shutdown marker. An unreadable marker counts as missing.
func readClean(fsys vfs.FS) (mark cleanMark, clean bool) {
	b, err := checkpoint.Read(fsys, cleanName)
	if err == nil {
		return decodeClean(b)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		assert.Reached("storage: unreadable clean-shutdown marker ignored")
	}
	return mark, false
}

// removeClean durably removes the clean-shutdown marker, before the store changes.
func removeClean(fsys vfs.FS) error {
	err := fsys.Remove(cleanName)
	if err == nil {
		err = fsys.SyncDir("")
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", cleanName, err)
	}
	return nil
}

// recovered describes the recovered logs. The batches after a partition snapshot mostly come from
// the journal; the rest are read from the segments.
func (r *replay) recovered() ([]RecoveredLog, error) {
	var out []RecoveredLog
	for _, id := range r.s.sorted() {
		l := r.logs[id]
		v := View{l.view}
		rec := RecoveredLog{ID: id, View: v, Snapshot: l.snapshot}
		// An incomplete log only lacks bytes that another replica can restore, so it needs its producer
		// state too.
		if l.view.damage == nil || l.view.incomplete {
			var err error
			if rec.After, err = l.afterSnapshot(); err != nil {
				return nil, err
			}
		}
		rec.Damage, rec.Unread, rec.Incomplete = l.reportedDamage(), l.view.unread, l.view.incomplete
		rec.TailLost = l.tailLost && l.view.damage == nil
		out = append(out, rec)
	}
	return out, nil
}

// afterSnapshot returns the batches appended since the log's partition snapshot, from which the partition
// rebuilds its producer state. Corruption or a failed read takes the log offline, and is not returned.
func (l *replayed) afterSnapshot() ([]BatchInfo, error) {
	// Replay has collected the batches from afterFrom on in l.after. If the snapshot is older, read those
	// in between from the segments. condensedBatches drops old ones that do not affect producer state.
	var before condensedBatches
	if l.snapshotEnd < l.afterFrom && l.snapshotEnd < l.view.end {
		assert.Reached("storage: batches since an older snapshot read from segments")
		err := View{l.view}.Batches(l.snapshotEnd, func(b BatchInfo) bool {
			if b.BaseOffset < l.afterFrom {
				before.add(b)
			}
			return b.BaseOffset < l.afterFrom
		})
		if errors.As(err, new(*DamageError)) || isDiskError(err) {
			l.setDamage(err)
			return nil, nil
		}
		if err != nil {
			return nil, fmt.Errorf("batches of log %s: %w", l.view.log, err)
		}
	}
	// Drop the batches that the snapshot already covers.
	for len(l.after) > 0 && l.after[0].LastOffset < l.snapshotEnd {
		l.after = l.after[1:]
	}
	return append(before.list(), l.after...), nil
}

// setDamage takes a log offline. It keeps the first cause. A failed read also marks the log as unread,
// which prevents checkpoints, so that the next Open tries again.
func (l *replayed) setDamage(err error) {
	if l.view.damage != nil {
		return
	}
	unread := isDiskError(err)
	if unread {
		assert.Reached("storage: log unreadable at recovery")
	} else {
		assert.Reached("storage: log corrupt at recovery")
	}
	var d *DamageError
	if !errors.As(err, &d) {
		d = &DamageError{File: l.view.active.name(), What: err.Error()}
	}
	v := *l.view
	v.damage, v.unread = d, unread
	l.view = &v
}

// removeAll removes files, ignoring those that do not exist.
func (s *Store) removeAll(names []string) error {
	for _, name := range names {
		if err := s.fs.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	return nil
}

func set(names []string) map[string]bool {
	return maps.Collect(func(yield func(string, bool) bool) {
		for _, n := range names {
			if !yield(n, true) {
				return
			}
		}
	})
}
