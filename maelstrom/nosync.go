package maelstrom

import "github.com/pawlbroker/pawl/storage/vfs"

// unsynced is a file system whose syncs do nothing. Maelstrom's faults, including kill -9,
// leave the page cache intact, so they lose no data.
type unsynced struct{ vfs.FS }

type unsyncedFile struct{ vfs.File }

func (unsyncedFile) Sync() error { return nil }

func (u unsynced) Create(name string) (vfs.File, error) { return withoutSync(u.FS.Create(name)) }

func (u unsynced) Open(name string) (vfs.File, error) { return withoutSync(u.FS.Open(name)) }

func (unsynced) SyncDir(string) error { return nil }

func (unsynced) SyncFiles([]vfs.File) error { return nil }

func withoutSync(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return unsyncedFile{f}, nil
}

// Space forwards vfs.SpaceOf.
func (u unsynced) Space() (vfs.Space, error) { return vfs.SpaceOf(u.FS) }
