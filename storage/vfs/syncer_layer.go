package vfs

// WithSyncer returns a file system that writes back and syncs the files of fsys as the one from OS does,
// but within the given limits and on the caller's goroutine. It lets a simulated disk run that code. The
// files of fsys must implement RangeWriteBacker.
func WithSyncer(fsys FS, limits SyncLimits) FS {
	return &syncerFS{FS: fsys, syncer: syncer{limits: limits}}
}

type syncerFS struct {
	FS
	syncer syncer
}

func (s *syncerFS) Create(name string) (File, error) { return s.wrap(s.FS.Create(name)) }
func (s *syncerFS) Open(name string) (File, error)   { return s.wrap(s.FS.Open(name)) }
func (s *syncerFS) SyncFiles(files []File) error     { return s.syncer.SyncFiles(files) }
func (s *syncerFS) Space() (Space, error)            { return SpaceOf(s.FS) }

func (s *syncerFS) SyncDir(dir string) error {
	return s.syncer.run(func() error { return s.FS.SyncDir(dir) })
}

func (s *syncerFS) wrap(f File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return &syncerFile{File: f, shared: &s.syncer}, nil
}

type syncerFile struct {
	File
	syncState
	shared *syncer
}

func (f *syncerFile) fileSyncer() fileSyncer {
	return fileSyncer{&f.syncState, f.shared, f.File.(RangeWriteBacker)}
}

func (f *syncerFile) Sync() error      { return f.fileSyncer().Sync() }
func (f *syncerFile) WriteBack() error { return f.fileSyncer().WriteBack() }

func (f *syncerFile) WriteAt(p []byte, off int64) (int, error) {
	n, err := f.File.WriteAt(p, off)
	f.fileSyncer().wrote(off, n)
	return n, err
}
