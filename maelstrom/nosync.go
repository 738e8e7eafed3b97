package maelstrom

import "github.com/pawlbroker/pawl/storage/vfs"

// noSyncFS is a file system whose syncs do nothing. Maelstrom's faults, including kill -9,
// leave the page cache intact, so they lose no data.
type noSyncFS struct{ vfs.FS }

type noSyncFile struct{ vfs.File }

func (noSyncFile) Sync() error { return nil }

func (u noSyncFS) Create(name string) (vfs.File, error) { return withoutSync(u.FS.Create(name)) }

func (u noSyncFS) Open(name string) (vfs.File, error) { return withoutSync(u.FS.Open(name)) }

func (noSyncFS) SyncDir(string) error { return nil }

func (noSyncFS) SyncFiles([]vfs.File) error { return nil }

func withoutSync(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return noSyncFile{f}, nil
}

// Space forwards vfs.SpaceOf.
func (u noSyncFS) Space() (vfs.Space, error) { return vfs.SpaceOf(u.FS) }
