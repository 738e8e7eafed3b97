package sim

import (
	"cmp"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// runner does a process's disk work.
type runner struct {
	run   func([]job.Job) []job.Result
	begin func([]job.Job) (*job.Flight, []job.Job)
}

// defaultOpenFiles is more than a run needs.
const defaultOpenFiles = 1 << 16

// files returns the file system of a new process. The disk allows one descriptor more
// than the cache may use, so that an excess shows in PeakOpenFiles.
func (m *machine) files() *vfs.Cache {
	m.disk.SetMaxOpen(m.maxOpenFiles() + 1)
	return vfs.NewCache(m.disk, m.maxOpenFiles())
}

func (m *machine) maxOpenFiles() int { return cmp.Or(int(m.w.cfg.Cleanup.OpenFiles), defaultOpenFiles) }

func newRunner(fsys vfs.FS, cfg storage.Config) runner {
	h := job.NewHolder(fsys, cfg)
	return runner{
		run:   func(jobs []job.Job) []job.Result { return job.Run(h, jobs) },
		begin: func(jobs []job.Job) (*job.Flight, []job.Job) { return job.Begin(h, jobs) },
	}
}
