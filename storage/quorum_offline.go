package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"

	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/internal/journal"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// ReadQuorum returns the saved records of the metadata quorum, which has a journal of its own. It reads a data
// directory that no process has open, and changes nothing.
func ReadQuorum(fsys vfs.FS) (records [][]byte, err error) {
	marker, clean := peekCleanMarker(fsys)
	_, err = journal.Scan(fsys, quorumDir, journal.From{Durable: marker.quorum, Exact: clean}, collectRecords(&records))
	return records, err
}

// ReplaceQuorum replaces the quorum's records in a data directory that no process has open,
// after it has copied their files to the directory backup. A crash leaves the old records or
// the new ones, but may make the last shutdown look unclean.
func ReplaceQuorum(fsys vfs.FS, records [][]byte, backup string) error {
	if err := copyDirectory(fsys, quorumDir, backup); err != nil {
		return fmt.Errorf("copy %s to %s: %w", quorumDir, backup, err)
	}
	// The clean-shutdown marker says where the journal ends, so it must not outlast the change.
	marker, clean := peekCleanMarker(fsys)
	if err := errors.Join(removeIfPresent(fsys, cleanMarkerName), fsys.SyncDir("")); err != nil {
		return fmt.Errorf("remove %s: %w", cleanMarkerName, err)
	}
	j, err := journal.Open(fsys, quorumDir, DefaultConfig().quorumJournalConfig(), journal.From{}, func(journal.Group) error { return nil })
	if err != nil {
		return err
	}
	draft := draftOf(records)
	if err := errors.Join(j.Replace(&draft), j.Close()); err != nil || !clean {
		return err
	}
	// The node had shut down cleanly, so restore the marker with the journal's new end.
	marker.quorum = j.Last()
	return checkpoint.Write(fsys, cleanMarkerName, marker.encode())
}

// peekCleanMarker reads the clean-shutdown marker. clean is false if it is missing or unreadable.
func peekCleanMarker(fsys vfs.FS) (marker cleanMarker, clean bool) {
	if b, err := checkpoint.Read(fsys, cleanMarkerName); err == nil {
		return decodeCleanMarker(b)
	}
	return marker, false
}

// copyDirectory durably copies the files of one top-level directory to another.
func copyDirectory(fsys vfs.FS, from, to string) error {
	names, err := fsys.List(from)
	if err != nil {
		return err
	}
	if err := fsys.Mkdir(to); err != nil {
		return err
	}
	for _, name := range names {
		if err := copyWholeFile(fsys, path.Join(from, name), path.Join(to, name)); err != nil {
			return err
		}
	}
	return errors.Join(fsys.SyncDir(to), fsys.SyncDir(""))
}

func copyWholeFile(fsys vfs.FS, from, to string) error {
	source, err := fsys.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	size, err := source.Size()
	if err != nil {
		return err
	}
	if err := removeIfPresent(fsys, to); err != nil { // left by an interrupted copy
		return err
	}
	target, err := fsys.Create(to)
	if err != nil {
		return err
	}
	if _, err = io.Copy(io.NewOffsetWriter(target, 0), io.NewSectionReader(source, 0, size)); err == nil {
		err = target.Sync()
	}
	return errors.Join(err, target.Close())
}

func removeIfPresent(fsys vfs.FS, name string) error {
	if err := fsys.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
