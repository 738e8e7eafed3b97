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

const spareJournals = 2 // files kept for reuse, at least

func (c Config) journal() journal.Config {
	return journal.Config{FileBytes: c.JournalFileBytes, GrowBytes: c.JournalGrowBytes, Spares: spareJournals + int(c.ExtraJournals)}
}

// Open recovers the store of a data directory: the last checkpoint, and the
// journal since. Damage to the checkpoint or the journal is an error; damage to
// one log is in its RecoveredLog, and so is an error of the disk where that log is:
// the next Open tries to read it again. Opening again after a crash in the middle
// comes to the same.
func Open(fsys vfs.FS, cfg Config) (*Store, Recovered, error) {
	s := &Store{fs: fsys, cfg: cfg, logs: map[LogID]*Log{}, graves: map[LogID]uint32{}, spared: map[LogID][]string{},
		unsynced: map[LogID]checkpointNumber{}}
	s.newNames = true // a process that was killed may have left some
	var out Recovered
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
	r := newReplay(s, c)
	if s.journal, err = journal.Open(fsys, journalDir, s.cfg.journal(), from, r.group); err != nil {
		return nil, out, err
	}
	if err := r.checkGenerations(s.journal.Seq(), s.journal.Pos()); err != nil {
		return nil, out, err
	}
	out.Clean = clean && mark.journal == s.journal.Last() // else it is from an earlier copy
	if err := s.openQuorum(mark, &out); err != nil {
		return nil, out, err
	}
	// Until here a failed start has kept the marker, as evidence for the next one.
	if err := removeClean(fsys); err != nil {
		return nil, out, err
	}
	if err := r.materialise(from); err != nil {
		return nil, out, err
	}
	if err := r.settleUnsynced(); err != nil {
		return nil, out, err
	}
	out.Groups, out.Bytes = r.groups, r.bytes
	if out.Logs, err = r.recovered(); err != nil {
		return nil, out, err
	}
	return s, out, nil
}

// firstStart makes an empty directory a data directory. The checkpoint is there
// before anything that it could vouch for, so that one that is missing later is
// known to be lost. One sync makes it, the directories and what the host wrote
// beside them durable.
func firstStart(fsys vfs.FS, cfg Config) ([]byte, error) {
	if err := requireUnused(fsys); err != nil {
		return nil, err
	}
	if err := makeDirectories(fsys); err != nil {
		return nil, err
	}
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

// laterStart readies a directory that has a checkpoint.
func laterStart(fsys vfs.FS, cfg Config) error {
	if err := fsys.Remove(checkpointName + checkpoint.Suffix); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove incomplete checkpoint: %w", err)
	}
	// A crash in the first start may have left the checkpoint and not all of the
	// directories. Once there is a file in one of them they are all durable, and one
	// that is missing is lost. Only a node with other voters can do without its metadata.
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
	// The checkpoint may be there by a rename that was never synced. What is done
	// from here on, above all the reuse of journal files, must not meet the one
	// before it again.
	if err := fsys.SyncDir(""); err != nil {
		return fmt.Errorf("sync the data directory: %w", err)
	}
	return nil
}

// usedDirectory is a directory that has files in it, or "".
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

// readClean reads the clean-shutdown marker. One that cannot be read is none.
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

// recovered describes the logs. What was appended after a snapshot was taken is
// mostly known from the journal; the rest is read.
func (r *replay) recovered() ([]RecoveredLog, error) {
	var out []RecoveredLog
	for _, id := range r.s.sorted() {
		l := r.logs[id]
		v := View{l.view}
		rec := RecoveredLog{ID: id, View: v, Snapshot: l.snapshot}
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

// afterSnapshot is what was appended to the log since its snapshot. Damage found
// on the way takes the log out of service, and so does what the disk does not give.
func (l *replayed) afterSnapshot() ([]BatchInfo, error) {
	var before condensedBatches
	if l.upTo < l.afterFrom && l.upTo < l.view.end {
		assert.Reached("storage: batches since an older snapshot read from segments")
		err := View{l.view}.Batches(l.upTo, func(b BatchInfo) bool {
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
	for len(l.after) > 0 && l.after[0].LastOffset < l.upTo {
		l.after = l.after[1:]
	}
	return append(before.list(), l.after...), nil
}

// setDamage takes a log out of service.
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

// removeAll removes files; what is gone already is no error.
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
