package journaldir

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// ErrUnmounted means that the path of the volume with the journal does not exist.
var ErrUnmounted = errors.New("the journal volume is missing")

// lostName exists in no data directory. A lost journal is mounted there, so that it has no files.
const lostName = "journal.lost"

// Locate finds the journal, and changes nothing. It returns a *vfs.CorruptionError if the journal is lost.
func (m *Mount) Locate() error {
	if m == nil {
		return nil
	}
	if err := m.locateOnce(); err != nil || m.lost == nil {
		return err
	}
	return m.lost
}

// locateOnce is Locate, but a lost journal is no error.
func (m *Mount) locateOnce() (err error) {
	if m.located {
		return nil
	}
	m.at = place{fs: m.FS, dir: lostName}
	m.borrowed, m.unmounted, m.lost = false, false, nil
	m.marker, err = readMarker(m.FS, Name)
	switch {
	case errors.As(err, &m.lost):
		err = nil
	case err == nil && m.marker == nil:
		err = m.locateInDataDirectory()
	case err == nil:
		err = m.locateOnVolume()
	}
	m.located = err == nil
	return err
}

func (m *Mount) locateInDataDirectory() error {
	names, err := m.FS.List("")
	m.at.dir = Name
	if !slices.Contains(names, Name) && slices.Contains(names, movingName) {
		m.at.dir = movingName
	}
	return err
}

// locateOnVolume tries the configured volume first, since the journal's may have been mounted at another path.
func (m *Mount) locateOnVolume() error {
	if m.cfg.Volume != nil {
		if found, err := m.search(m.cfg.Volume, m.cfg.VolumePath); found || err != nil {
			return err
		}
	}
	volume, err := m.cfg.Open(m.marker.volume)
	if errors.Is(err, fs.ErrNotExist) {
		m.unmounted = true
		m.lost = &vfs.CorruptionError{File: Name, What: fmt.Sprintf("the journal was in %s, which does not exist; mount that volume, unless it is lost", m.marker.volume)}
		return nil
	}
	if err != nil {
		return err
	}
	if found, err := m.search(volume, m.marker.volume); found || err != nil {
		return err
	}
	assert.Reached("journaldir: journal missing from its volume")
	m.lost = &vfs.CorruptionError{File: Name, What: fmt.Sprintf("the journal %s is missing from %s, so that volume is empty, another one, "+
		"or not from the same time as the data directory; mount the right volume, unless it is lost", m.marker.name, m.marker.volume)}
	return nil
}

// search mounts the journal if a volume has it.
func (m *Mount) search(volume vfs.FS, volumePath string) (found bool, err error) {
	names, err := volume.List("")
	i := slices.IndexFunc(names, m.marker.names)
	if err != nil || i < 0 {
		return false, err
	}
	m.at = place{volume, volumePath, names[i]}
	if m.marker.home != m.cfg.Home {
		original, err := m.cfg.Open(m.marker.home)
		m.borrowed = err == nil && Uses(original, m.at.dir) || err != nil && !errors.Is(err, fs.ErrNotExist)
	}
	return true, nil
}

// Prepare is Locate for a caller that will open the store. It also cleans up after an interrupted move. If the path of
// the volume does not exist, the error is ErrUnmounted, not corruption: a failure to mount is no reason to give up a journal.
func (m *Mount) Prepare() error {
	if m == nil {
		return nil
	}
	err := m.Locate()
	if m.unmounted {
		return fmt.Errorf("%w: %s does not exist; mount that volume", ErrUnmounted, m.marker.volume)
	}
	if err != nil {
		return err
	}
	return m.relocateOnError(m.settle())
}

// settle makes the place at which the journal was found durable, and has the marker name its volume.
func (m *Mount) settle() error {
	if m.at.dir == movingName {
		return m.adoptMoving()
	}
	if !m.External() || m.borrowed {
		return nil
	}
	// A killed process may have left either name unsynced.
	if err := cmp.Or(m.FS.SyncDir(""), m.at.fs.SyncDir("")); err != nil {
		return err
	}
	if err := discard(place{fs: m.FS, dir: movingName}); err != nil || m.marker.volume == m.at.volume {
		return err
	}
	return ignoreFull(m.writeMarker(m.at, ""))
}

// relocateOnError makes the next call look for the journal again, if a change of its place has failed.
func (m *Mount) relocateOnError(err error) error {
	m.located = m.located && err == nil
	return err
}

// ignoreFull is for the steps that a start on a full disk can do without.
func ignoreFull(err error) error {
	if errors.Is(err, vfs.ErrNoSpace) {
		return nil
	}
	return err
}
