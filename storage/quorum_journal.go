package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"syscall"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/internal/journal"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// quorumGrowBytes bounds how much of the quorum journal is preallocated at a time. It is small
// because metadata is small, and every first start waits for the first write.
const quorumGrowBytes = 32 << 10

func (c Config) quorumJournalConfig() journal.Config {
	return journal.Config{FileBytes: c.JournalFileBytes, GrowBytes: min(c.JournalGrowBytes, quorumGrowBytes)}
}

// ErrCorruptQuorum accompanies a CorruptionError of Open that is about the quorum's journal.
var ErrCorruptQuorum = errors.New("corrupt metadata log")

// quorumBackupPrefix starts the name of a directory that has a corrupt quorum journal.
const quorumBackupPrefix = "quorum.corrupt-"

// A quorumJournal holds the records of the metadata quorum, and has a goroutine of its own. It shares only the volume
// and the clean-shutdown marker with the partition logs.
type quorumJournal struct {
	*volume
	cfg     Config
	journal *journal.Journal
}

// open opens the journal and puts its records in out. marker is the clean-shutdown marker, which proves how
// far the journal must reach. With Config.ReplaceCorruptQuorum, a corrupt journal is moved to a backup
// directory and replaced with an empty one.
func (q *quorumJournal) open(marker cleanMarker, out *Recovered) error {
	from := journal.From{Durable: marker.quorum, Exact: out.Clean} // after a clean shutdown it must end exactly there
	err := q.replay(from, out)
	// Retry after a read error. Discarding the journal costs the node its identity as a voter, which
	// only a persistent error justifies.
	if q.cfg.ReplaceCorruptQuorum && quorumReadError(err) != nil {
		out.Quorum = nil
		err = q.replay(from, out)
		if d := quorumReadError(err); d != nil {
			err = d
		}
	}
	var damage *CorruptionError
	switch {
	case !errors.As(err, &damage):
		return err
	case !q.cfg.ReplaceCorruptQuorum:
		return fmt.Errorf("%w: %w", ErrCorruptQuorum, err)
	}
	assert.Reached("storage: corrupt quorum journal set aside")
	out.Quorum = nil
	out.QuorumCorruption = damage
	if out.QuorumBackup, err = setQuorumAside(q.fs); err != nil {
		return fmt.Errorf("move the metadata log aside after %v: %w", damage, err)
	}
	return q.replay(journal.From{}, out)
}

// quorumReadError converts a read that has failed with EIO to a CorruptionError. It returns nil for any other
// error, and for nil.
func quorumReadError(err error) *CorruptionError {
	var pathErr *fs.PathError
	if errors.As(err, &pathErr) && pathErr.Op == "read" && errors.Is(err, syscall.EIO) {
		return &CorruptionError{File: path.Join(quorumDir, path.Base(pathErr.Path)), What: "unreadable: " + pathErr.Err.Error()}
	}
	return nil
}

// replay opens q.journal and appends its records to out.Quorum.
func (q *quorumJournal) replay(from journal.From, out *Recovered) (err error) {
	q.journal, err = journal.Open(q.fs, quorumDir, q.cfg.quorumJournalConfig(), from, collectRecords(&out.Quorum))
	return err
}

// collectRecords returns a function that applies a group of the quorum journal to records.
func collectRecords(records *[][]byte) func(journal.Group) error {
	return func(g journal.Group) error {
		if g.Reset {
			*records = nil
		}
		for _, rec := range g.Records {
			*records = append(*records, slices.Clone(rec))
		}
		return nil
	}
}

// setQuorumAside moves the files of the quorum's journal to a new directory, and returns its name. It moves
// the oldest file first. After a crash in between, the journal may lack its start, which is detected, but
// never its end, which would look like a valid earlier state.
func setQuorumAside(fsys vfs.FS) (backup string, err error) {
	taken, err := fsys.List("")
	if err != nil {
		return "", err
	}
	for n := 1; backup == "" || slices.Contains(taken, backup); n++ {
		backup = quorumBackupPrefix + strconv.Itoa(n)
	}
	if err := errors.Join(fsys.Mkdir(backup), fsys.SyncDir("")); err != nil {
		return "", err
	}
	names, err := fsys.List(quorumDir)
	if err != nil {
		return "", err
	}
	for _, name := range names {
		if err := fsys.Rename(path.Join(quorumDir, name), path.Join(backup, name)); err != nil {
			return "", err
		}
		if err := errors.Join(fsys.SyncDir(backup), fsys.SyncDir(quorumDir)); err != nil {
			return "", err
		}
	}
	return backup, nil
}

func draftOf(records [][]byte) (d journal.Draft) {
	size := 0
	for _, r := range records {
		size += len(r) + journal.RecordOverhead
	}
	d.Begin(size)
	for _, r := range records {
		copy(d.Add(len(r)), r)
	}
	return d
}

// SaveQuorum durably appends records to the quorum journal. If replace is set, they replace all
// earlier records.
func (q *quorumJournal) SaveQuorum(records [][]byte, replace bool) error {
	if err := q.checkUsable(); err != nil {
		return err
	}
	d := draftOf(records)
	if replace {
		return q.failUnlessFull(q.journal.Replace(&d))
	}
	if err := q.journal.Append(&d); err != nil {
		return q.failUnlessFull(err)
	}
	return q.fail(q.journal.Sync())
}
