package journaldir

import (
	"cmp"
	"path"

	"github.com/pawlbroker/pawl/storage/vfs"
)

// AwaitedDir has the marker of the awaited journal, and the other files that were replaced when it was found missing.
const AwaitedDir = "salvaged/awaited"

// HasMarker reports whether Locate has found an intact marker.
func (m *Mount) HasMarker() bool { return m != nil && m.marker != nil }

// Await moves the marker to AwaitedDir, which must exist, and begins an empty journal in the data directory. It changes
// no volume, and may be repeated after a crash.
func (m *Mount) Await() error {
	if m == nil {
		return nil
	}
	if err := m.locateOnce(); err != nil {
		return err
	}
	m.located = false
	if m.marker != nil || m.lost != nil {
		if err := cmp.Or(discard(place{fs: m.FS, dir: movingName}), m.FS.SyncDir("")); err != nil {
			return err
		}
		if err := m.FS.Rename(Name, path.Join(AwaitedDir, Name)); err != nil {
			return err
		}
	}
	if err := m.FS.SyncDir(AwaitedDir); err != nil {
		return err
	}
	return cmp.Or(m.FS.Mkdir(Name), m.locateOnce())
}

// Over returns a Mount of the same volumes for another view of the data directory.
func (m *Mount) Over(data vfs.FS) *Mount { return New(data, m.cfg) }
