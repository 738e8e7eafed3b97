package storage

// A node cannot tell a journal volume that was replaced from one that is not mounted yet. So it salvages its logs, which
// other replicas can then refill, and awaits the journal:
//   - The salvage keeps the marker and the checkpoint in awaitedDir, and sets AwaitsJournal in the marks of the logs.
//   - The new journal is in the data directory, since mounting the volume would hide one below the mount point.
//   - A start that finds the awaited journal restores the logs that still have that mark. Every change removes a log's
//     mark, so the journal never reaches a log that was truncated, refilled or written since.

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/internal/journal"
	"github.com/pawlbroker/pawl/storage/journaldir"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const (
	awaitedDir = journaldir.AwaitedDir
	// salvagedLogsName lists the logs that a salvage has found. One of those that is absent later was deleted.
	salvagedLogsName = "logs.txt"
	// awaitedGenerations is how many generations a log skips for the truncations in the awaited journal. The segments of an
	// interrupted restoration would otherwise look like proof that the new journal has lost groups.
	awaitedGenerations = 1 << 16
)

// formerDirectory reads a data directory as it was before the salvage, except for the segments: see putBackSegments.
type formerDirectory struct{ vfs.FS }

func (d formerDirectory) Open(name string) (vfs.File, error) {
	if !strings.HasSuffix(name, ".log") {
		f, err := d.FS.Open(path.Join(awaitedDir, path.Base(name)))
		if path.Dir(name) != logsDir || !errors.Is(err, fs.ErrNotExist) {
			return f, err
		}
	}
	return d.FS.Open(name)
}

func (d formerDirectory) List(dir string) ([]string, error) {
	if dir == journalDir {
		dir = path.Join(awaitedDir, dir)
	}
	return d.FS.List(dir)
}

// An awaitedJournal joins a store with the checkpoint and the journal that it had before the salvage.
type awaitedJournal struct {
	fs       vfs.FS
	former   *journaldir.Mount
	kept     []string        // the files in awaitedDir
	salvaged map[string]bool // the ids of the logs that the salvage has found
	report   string          // of the salvage: its cause, which names the journal
	current  *replay
}

// findAwaitedJournal returns nil unless the store awaits a journal. It changes nothing.
func findAwaitedJournal(fsys vfs.FS) (*awaitedJournal, error) {
	mount := journaldir.Of(fsys)
	if mount == nil {
		return nil, nil
	}
	kept, err := fsys.List(awaitedDir)
	if len(kept) == 0 {
		return nil, err
	}
	current, err := replayReadOnly(fsys)
	if current == nil || err != nil {
		return nil, err
	}
	ids, err := readAll(tolerantFS{fsys}, path.Join(awaitedDir, salvagedLogsName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	report, err := readAll(tolerantFS{fsys}, path.Join(awaitedDir, reportName))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return &awaitedJournal{fsys, mount.Over(formerDirectory{fsys}), kept, stringSet(strings.Fields(string(ids))), string(report), current}, nil
}

// settleAwaitedJournal restores the logs if their journal has returned. It returns Recovered.SalvageDir, which is
// awaitedDir while the wait goes on. Without the journal, the wait ends once no log needs it and the node has shut down
// cleanly: the start after a crash may well precede the mount again.
func settleAwaitedJournal(fsys vfs.FS, cfg Config) (salvageDir string, err error) {
	a, err := findAwaitedJournal(fsys)
	if a == nil {
		return "", err
	}
	isNeeded := slices.ContainsFunc(a.current.set.sortedLogIDs(), a.isAwaitedBy)
	switch hasReturned, err := a.hasReturned(); {
	case err != nil:
		return "", fmt.Errorf("look for the journal that %s names: %w", path.Join(awaitedDir, journalDir), err)
	case hasReturned && isNeeded:
		if salvageDir, err = a.restore(cfg); err != nil {
			return "", fmt.Errorf("restore the logs from the journal %s: %w", a.former.Path(), err)
		}
	case !hasReturned && (isNeeded || !a.current.hasMarker):
		salvageDir = awaitedDir
	}
	if salvageDir == awaitedDir {
		return salvageDir, nil
	}
	return salvageDir, stopAwaiting(fsys)
}

// stopAwaiting gives awaitedDir, if it exists, a number like the directory of any other salvage.
func stopAwaiting(fsys vfs.FS) error {
	dir, err := nextSalvageDir(fsys)
	if err == nil {
		err = fsys.Rename(awaitedDir, dir)
	}
	if err == nil {
		return syncDirs(fsys, salvagedDir)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// isAwaitedBy reports whether a log is unchanged since the salvage. The placeholder stands for those that had no files.
func (a *awaitedJournal) isAwaitedBy(id LogID) bool {
	l := a.current.logs[id]
	if _, isDeleted := a.current.set.deletedGenerations[id]; l == nil && !isDeleted && !a.salvaged[id.String()] {
		l = a.current.logs[MissingLogs()]
	}
	if l == nil || l.salvageMark() == nil {
		return false
	}
	// Release 0.7.0 erases the flag, but keeps the cause, which no other salvage has.
	return l.salvageMark().AwaitsJournal || strings.HasSuffix(l.salvageMark().reason+"\n", causePrefix+a.report)
}

// hasReturned reports whether the journal is on a volume, and complete. It applies no record, since that needs the
// segments as they were.
func (a *awaitedJournal) hasReturned() (bool, error) {
	noLog := func(LogID) bool { return false }
	_, err := a.replay(noLog)
	if errors.Is(err, syscall.EIO) { // only an error that persists counts
		_, err = a.replay(noLog)
	}
	if isCorruptionError(err) || errors.Is(err, syscall.EIO) || errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// checkNoJournalReturned keeps an operator from giving up records that the next start would restore. Errors do not count,
// since they may be the reason for the salvage.
func checkNoJournalReturned(fsys vfs.FS) error {
	if a, _ := findAwaitedJournal(fsys); a != nil {
		if hasReturned, _ := a.hasReturned(); hasReturned {
			return errors.New("the missing journal is on its volume again: start the node, which restores the records from it; " +
				"to give them up instead, unmount that volume")
		}
	}
	return nil
}

// replay is replayReadOnly of the former directory, for the selected logs.
func (a *awaitedJournal) replay(selected func(LogID) bool) (*replay, error) {
	if err := a.former.Locate(); err != nil {
		return nil, err
	}
	payload, err := checkpoint.Read(a.former, checkpointName)
	if err != nil {
		return nil, err
	}
	r, err := newReplay(a.former, payload)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(r.logs, func(id LogID, _ *replayedLog) bool { return !selected(id) })
	end, err := journal.Scan(a.former, journalDir, r.from, func(g journal.Group) error {
		g.Records = slices.DeleteFunc(slices.Clone(g.Records), func(b []byte) bool {
			rec, err := decodeJournalRecord(b)
			return err == nil && !selected(rec.log)
		})
		return r.applyGroup(g)
	})
	if err == nil {
		_, err = r.finish(end.Seq, end.Pos)
	}
	return r, err
}

// restore salvages the store again, and takes what is known about the awaiting logs from the former directory.
func (a *awaitedJournal) restore(cfg Config) (salvageDir string, err error) {
	assert.Reached("storage: logs restored from a returned journal")
	if err := a.putBackSegments(); err != nil {
		return "", err
	}
	replayed, err := a.replay(a.isAwaitedBy)
	if isCorruptionError(err) { // the segments prove that this is an older snapshot of the journal
		return awaitedDir, nil
	}
	if err != nil {
		return "", err
	}
	former, err := replayed.salvageMetadata(cfg)
	if err != nil {
		return "", err
	}
	m, err := a.current.salvageMetadata(cfg)
	if err != nil {
		return "", err
	}
	if a.isAwaitedBy(MissingLogs()) {
		m.hasMissingLogsMark = former.hasMissingLogsMark
	}
	maps.DeleteFunc(m.logs, func(id LogID, _ *logMetadata) bool { return a.isAwaitedBy(id) })
	plan, err := m.plan(a.fs, nil, nil)
	if err != nil {
		return "", err
	}
	for _, id := range sortedIDs(former.logs) {
		if replayed.logs[id] == nil {
			continue
		}
		l := former.logs[id]
		// These include the copies and the gaps that salvages have written.
		maps.DeleteFunc(l.sources, func(_ segmentKey, s *salvageSource) bool { return s.trust() == trustDoubtful })
		restored, err := mergeLog(a.former, l)
		if err != nil {
			return "", fmt.Errorf("log %s: %w", id, err)
		}
		plan.Logs = append(plan.Logs, restored)
	}
	return plan.Dir, plan.Apply(SalvageOptions{Report: "restored the logs from " + a.former.Path() + "\n"})
}

// salvageMetadata describes an intact store. As in a recovery, a log ends before unsynced extents that were lost.
func (r *replay) salvageMetadata(cfg Config) (*salvageMetadata, error) {
	m, err := readSalvageMetadata(r.set.fs, cfg, nil)
	if err != nil {
		return nil, err
	}
	for id, l := range m.logs { //pawl:unordered each by itself
		if replayed := r.logs[id]; replayed != nil && replayed.tailLost {
			l.truncate(truncation{l.generation + 1, replayed.lostFrom})
		}
	}
	return m, nil
}

// putBackSegments copies the segments and tails that the salvage has taken from the awaiting logs to their former
// places. The current store uses none of those bytes.
func (a *awaitedJournal) putBackSegments() error {
	for _, kept := range a.kept {
		name, from, _ := strings.Cut(kept, tailInfix)
		if id, _, _, isIndex, ok := parseSegmentName(name); !ok || isIndex || !a.isAwaitedBy(id) {
			continue
		}
		pos, _ := strconv.ParseInt(from, 10, 64) // 0 for a whole segment
		if err := copyInto(a.fs, path.Join(awaitedDir, kept), path.Join(logsDir, name), pos); err != nil {
			return err
		}
	}
	return nil
}

func copyInto(fsys vfs.FS, from, to string, pos int64) error {
	in, err := tolerantFS{fsys}.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	size, err := in.Size()
	if err != nil {
		return err
	}
	out, err := openOrCreate(fsys, to)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.NewOffsetWriter(out, pos), io.NewSectionReader(in, 0, size))
	return errors.Join(err, out.Close())
}
