package storage

// A journal on another volume (package journaldir) can be rolled back alone. It would then look like one whose last
// groups were never synced, so the data directory records the last synced group in syncedGroupName.

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"
	"strings"

	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/internal/journal"
	"github.com/pawlbroker/pawl/storage/journaldir"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const syncedGroupName = "journal.synced"

func encodeSyncedGroup(group uint64) []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, 12), group)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeSyncedGroup returns 0 for corrupt bytes.
func decodeSyncedGroup(b []byte) uint64 {
	if len(b) < 12 || binary.BigEndian.Uint32(b[8:]) != crc32.Checksum(b[:8], castagnoli) {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}

// readSyncedGroup returns a group that the journal has synced, or 0 if the file is missing or corrupt.
func readSyncedGroup(fsys vfs.FS) (uint64, error) {
	if journaldir.Of(fsys) == nil {
		return 0, nil
	}
	b, err := readAll(tolerantFS{fsys}, syncedGroupName)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return decodeSyncedGroup(b), err
}

// moveJournal moves a journal that is not where it belongs. A corrupt one stays, so that the operator can still
// replace its volume by the right one.
func moveJournal(fsys vfs.FS, from journal.From) error {
	mount := journaldir.Of(fsys)
	if !mount.Misplaced() {
		return nil
	}
	if err := scanJournal(fsys, from); err != nil {
		return err
	}
	return mount.Move(path.Base(journalName(from.Seq)))
}

func scanJournal(fsys vfs.FS, from journal.From) error {
	_, err := journal.Scan(fsys, journalDir, from, func(journal.Group) error { return nil })
	return err
}

// CheckJournalVolume returns why a journal on another volume is lost, stale or corrupt, and changes nothing. It
// returns nil for an intact one, and after any other error, which Open reports.
func CheckJournalVolume(fsys vfs.FS) (d *CorruptionError) {
	mount := journaldir.Of(fsys)
	if err := mount.Locate(); errors.As(err, &d) || !mount.External() {
		return d
	}
	payload, err := checkpoint.Read(fsys, checkpointName)
	if err != nil {
		return nil
	}
	r, err := newReplay(fsys, payload)
	if err != nil {
		return nil
	}
	r.from.Buffer = &journal.Buffer{Map: true}
	defer r.from.Buffer.Release()
	errors.As(withJournalPath(fsys, scanJournal(fsys, r.from)), &d)
	return d
}

// claimJournal ties a verified journal to this run, and has it record its syncs if it is on another volume.
func claimJournal(fsys vfs.FS, j *journal.Journal) error {
	mount := journaldir.Of(fsys)
	if mount == nil {
		return nil
	}
	if !mount.External() {
		return removeIfPresent(fsys, syncedGroupName)
	}
	f, err := fsys.Open(syncedGroupName)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = fsys.Create(syncedGroupName)
	}
	if err == nil {
		_, err = f.WriteAt(encodeSyncedGroup(j.Last()), 0)
	}
	if err == nil {
		err = f.Sync()
		// These writes are not synced, and may fail: the file is then older or corrupt, and proves less.
		j.OnSync(func(group uint64) { _, _ = f.WriteAt(encodeSyncedGroup(group), 0) })
	}
	if err != nil && !errors.Is(err, ErrNoSpace) { // a node must start on a full disk too
		return fmt.Errorf("write %s: %w", syncedGroupName, err)
	}
	return mount.Claim()
}

// withJournalPath adds the place of a journal on another volume to its corruption.
func withJournalPath(fsys vfs.FS, err error) error {
	var d *CorruptionError
	if mount := journaldir.Of(fsys); mount.External() && errors.As(err, &d) && strings.HasPrefix(d.File, journalDir+"/") {
		d.What += fmt.Sprintf("; the journal is in %s; if that volume is a snapshot, mount the current one, unless it is lost", mount.Path())
	}
	return err
}

// moveAcrossVolumes is a rename for a salvage. A crash may leave both files. Unreadable sectors are not copied.
func moveAcrossVolumes(fsys vfs.FS, from, to string) error {
	tmp := to + checkpoint.Suffix
	err := removeIfPresent(fsys, tmp)
	if err == nil {
		err = journaldir.CopyFile(tolerantFS{fsys}, from, fsys, tmp)
	}
	if err == nil {
		err = fsys.Rename(tmp, to)
	}
	if err == nil {
		err = fsys.SyncDir(path.Dir(to))
	}
	if err == nil {
		err = fsys.Remove(from)
	}
	return err
}
