package journaldir

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"strings"
	"syscall"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const copyBufferBytes = 1 << 20

// Misplaced reports whether the journal that Prepare has found must be moved before it is written.
func (m *Mount) Misplaced() bool { return m != nil && (m.borrowed || m.at.volume != m.cfg.VolumePath) }

// Own gives a salvage a journal that it may change: an empty one in place of a lost one, and a copy of a borrowed one.
func (m *Mount) Own() error {
	if m == nil {
		return nil
	}
	if err := m.locateOnce(); err != nil {
		return err
	}
	if m.lost != nil || m.borrowed {
		return m.Move("")
	}
	return m.relocateOnError(m.settle())
}

// Move moves the journal to where it belongs, without the files whose names sort before first. After a crash or an
// error the journal is complete, in either place.
func (m *Mount) Move(first string) error {
	from := m.at
	move := m.moveToVolume
	if m.cfg.Volume == nil {
		move = m.moveToDataDirectory
	}
	if err := m.relocateOnError(move(first)); err != nil {
		return fmt.Errorf("move the journal from %s to %s: %w", m.pathOf(from), cmp.Or(m.cfg.VolumePath, m.cfg.Home), err)
	}
	wasLost, wasBorrowed := m.lost != nil, m.borrowed
	m.lost, m.borrowed, m.unmounted = nil, false, false
	if wasLost {
		return nil
	}
	if m.cfg.Moved != nil {
		m.cfg.Moved(m.pathOf(from), m.Path())
	}
	if wasBorrowed {
		return nil
	}
	if from.volume == "" {
		return discard(place{fs: m.FS, dir: movingName})
	}
	_ = discard(from) // the volume may be given up because it is failing
	return nil
}

func (m *Mount) moveToVolume(first string) error {
	assert.Reached("journaldir: journal moved to a volume")
	volume := m.cfg.Volume
	// The copy has a fixed name until it is complete, so that repeated attempts do not fill the volume.
	incoming := place{volume, m.cfg.VolumePath, m.cfg.Owner.prefix() + ".incoming"}
	to := place{volume, m.cfg.VolumePath, m.newName()}
	if err := copyJournal(m.at, incoming, first); err != nil {
		return err
	}
	if err := renameDurably(volume, incoming.dir, to.dir); err != nil {
		return err
	}
	var err error
	if !m.External() && m.lost == nil {
		err = renameDurably(m.FS, Name, movingName)
	}
	if err == nil {
		err = m.writeMarker(to, "")
	}
	if errors.Is(err, vfs.ErrNoSpace) { // no marker names the copy
		return errors.Join(err, discard(to))
	}
	if err == nil {
		m.at = to
	}
	return err
}

func (m *Mount) moveToDataDirectory(first string) error {
	assert.Reached("journaldir: journal moved to its data directory")
	if err := copyJournal(m.at, place{fs: m.FS, dir: movingName}, first); err != nil {
		return err
	}
	if err := m.FS.Remove(Name); err != nil {
		return err
	}
	return m.adoptMoving()
}

// adoptMoving completes a move to the data directory, or undoes one from it.
func (m *Mount) adoptMoving() error {
	if err := m.FS.SyncDir(""); err != nil {
		return err
	}
	m.at, m.marker = place{fs: m.FS, dir: Name}, nil
	return renameDurably(m.FS, movingName, Name)
}

// Claim renames a journal on a volume, so that no earlier copy of the volume or of the data directory matches the other.
// The caller must have verified the journal: after a start on the wrong volume has failed, the right one must still match.
func (m *Mount) Claim() error {
	if !m.External() {
		return nil
	}
	to := place{m.at.fs, m.at.volume, m.newName()}
	err := m.writeMarker(to, m.at.dir)
	if err == nil {
		err = renameDurably(to.fs, m.at.dir, to.dir)
	}
	if err == nil {
		m.at = to
		err = m.writeMarker(to, "")
	}
	return m.relocateOnError(ignoreFull(err))
}

func (m *Mount) newName() string {
	return fmt.Sprintf("%s.%016x%s", m.cfg.Owner.prefix(), m.cfg.Random(), suffix)
}

func (m *Mount) writeMarker(at place, previous string) error {
	next := &marker{volume: at.volume, name: at.dir, previous: previous, home: m.cfg.Home}
	err := checkpoint.Write(m.FS, Name, next.encode())
	if err == nil {
		m.marker = next
	}
	return err
}

func renameDurably(fsys vfs.FS, from, to string) error {
	if err := fsys.Rename(from, to); err != nil {
		return err
	}
	return fsys.SyncDir("")
}

// copyJournal durably replaces the directory to with the files of from, beginning with first.
func copyJournal(from, to place, first string) error {
	names, err := from.fs.List(from.dir)
	if err != nil {
		return err
	}
	if err := cmp.Or(discard(to), to.fs.Mkdir(to.dir)); err != nil {
		return err
	}
	for _, name := range names {
		if name < first || !isJournalFile(name) {
			continue
		}
		if err := CopyFile(from.fs, path.Join(from.dir, name), to.fs, path.Join(to.dir, name)); err != nil {
			return errors.Join(err, discard(to))
		}
	}
	return cmp.Or(to.fs.SyncDir(to.dir), to.fs.SyncDir(""))
}

// isJournalFile excludes the directories of whole journals, which appear if a journal is a symbolic link to their volume.
func isJournalFile(name string) bool {
	return strings.HasSuffix(name, suffix) && !strings.HasPrefix(name, "node")
}

// CopyFile copies a file to a new one, and syncs that.
func CopyFile(source vfs.FS, from string, target vfs.FS, to string) error {
	in, err := source.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	size, err := in.Size()
	if err != nil {
		return err
	}
	out, err := target.Create(to)
	if err != nil {
		return err
	}
	defer out.Close()
	buf := make([]byte, min(size+1, copyBufferBytes))
	if _, err := io.CopyBuffer(io.NewOffsetWriter(out, 0), io.NewSectionReader(in, 0, size), buf); err != nil {
		return err
	}
	return out.Sync()
}

// discard removes the journal files of a place, and then its directory, unless that has files of the operator.
func discard(p place) error {
	names, err := p.fs.List(p.dir)
	for _, name := range names {
		if err == nil && isJournalFile(strings.TrimSuffix(name, checkpoint.Suffix)) {
			err = p.fs.Remove(path.Join(p.dir, name))
		}
	}
	if err == nil {
		err = p.fs.Remove(p.dir)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTEMPTY) {
		return nil
	}
	return err
}
