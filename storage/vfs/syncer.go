package vfs

// This file decides when files are written back and synced. To write back is to send dirty pages to the
// device without making them durable (sync_file_range). A file's backlog is the bytes written to it since
// its last sync began. The system calls are behind RangeWriteBacker, so the simulator runs this code too.

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// SyncLimits keep the device's queue short. Another sync waits behind everything in it, and so may an
// append, for which the file system can have to read or lock its metadata. All limits must be positive.
type SyncLimits struct {
	// Parallel is how many files SyncFiles writes back or syncs at a time.
	Parallel int
	// BacklogBytes is the most unsynced data that SyncFiles submits at once. A larger backlog is written
	// back in steps.
	BacklogBytes int64
	// StepBytes is how much is written back in one step. Two steps are in flight.
	StepBytes int64
	// PacedFiles bounds the files that are synced one by one.
	PacedFiles int64
}

// osSyncLimits are the limits on a real disk. BacklogBytes exceeds what concurrent appends have in flight,
// so they are not slowed. With more PacedFiles, a checkpoint would fall behind the appends.
var osSyncLimits = SyncLimits{Parallel: 16, BacklogBytes: 40 << 20, StepBytes: 2 << 20, PacedFiles: 64}

// syncer holds the sync state that the files of one file system share.
type syncer struct {
	limits     SyncLimits
	goroutines bool // files are synced on several goroutines, rather than in order on the caller's

	syncs  atomic.Int64
	onSync func(time.Duration) // or nil

	// firstErr is the error of the first failed sync or write-back, or nil. The kernel reports a failed
	// write only once per open file, so every later sync returns this error instead: the contents of the
	// disk are unknown.
	firstErr atomic.Pointer[error]
}

// syncState is the sync state of one open file. A broker has one for each partition, so it is kept small.
type syncState struct {
	mu         sync.Mutex    // one sync or write-back runs at a time; see syncer.firstErr
	syncsBegun atomic.Uint64 // changed under mu

	// The backlog is taken to end at writeEnd. Both only pace write-back, so they need not be exact.
	backlog, writeEnd atomic.Int64
}

// wrote records a write of n bytes at pos.
func (s *syncState) wrote(pos int64, n int) {
	s.writeEnd.Store(pos + int64(n))
	s.backlog.Add(int64(n))
}

// fileSyncer syncs one file. The file assembles it for each call, and delegates Sync and WriteBack to it.
type fileSyncer struct {
	*syncState
	shared *syncer
	device RangeWriteBacker
}

// syncedFile is a File that has a fileSyncer.
type syncedFile interface{ fileSyncer() fileSyncer }

// run runs a sync, and counts and times it. After one sync has failed, it returns that error instead.
func (s *syncer) run(sync func() error) error {
	if failed := s.firstErr.Load(); failed != nil {
		return *failed
	}
	s.syncs.Add(1)
	start := time.Now()
	err := sync()
	if s.onSync != nil {
		s.onSync(time.Since(start))
	}
	if err != nil {
		s.firstErr.CompareAndSwap(nil, &err)
	}
	return err
}

// SyncFiles implements FS. It avoids syncfs, which also waits for other programs' data and reports
// their errors. If there are many files it writes them all back first, so that the first sync commits
// the metadata of all and the others only flush the device.
func (s *syncer) SyncFiles(files []File) error {
	files, err := s.syncBacklogs(files)
	if err != nil {
		return err
	}
	if len(files) == 1 {
		return files[0].Sync()
	}
	if len(files) > s.limits.Parallel {
		if err := s.writeBackAll(files); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	// There is one worker per element of errs. Worker w syncs every len(errs)-th file, starting at w.
	errs := make([]error, min(len(files), s.limits.Parallel))
	var workers sync.WaitGroup
	for w := range errs {
		work := func() {
			for i := w; i < len(files) && errs[w] == nil; i += len(errs) {
				errs[w] = files[i].Sync()
			}
		}
		if s.goroutines {
			workers.Go(work)
		} else {
			work()
		}
	}
	workers.Wait()
	return errors.Join(errs...)
}

// writeBackAll writes the files back, limits.Parallel at a time: it starts them all and then waits for each.
func (s *syncer) writeBackAll(files []File) error {
	for chunk := range slices.Chunk(files, s.limits.Parallel) {
		for _, file := range chunk {
			f, ok := file.(syncedFile)
			if !ok {
				return errors.ErrUnsupported
			}
			f.fileSyncer().device.StartWriteBack(0, 0)
		}
		for _, file := range chunk {
			if err := file.(syncedFile).fileSyncer().WriteBack(); err != nil {
				return err
			}
		}
	}
	return nil
}

// Sync implements File. Callers that arrive during a running sync share the next one.
func (f fileSyncer) Sync() error {
	begunBefore := f.syncsBegun.Load()
	if !f.mu.TryLock() {
		f.device.StartWriteBack(0, 0) // keeps the device busy meanwhile
		f.mu.Lock()
	}
	defer f.mu.Unlock()
	// A sync that began after this call has succeeded, and it covers the caller's writes.
	if f.syncsBegun.Load() != begunBefore && f.shared.firstErr.Load() == nil {
		return nil
	}
	f.syncsBegun.Add(1)
	f.backlog.Store(0)
	return f.shared.run(f.device.Sync)
}

// WriteBack implements WriteBacker.
func (f fileSyncer) WriteBack() error { return f.writeBackRange(0, 0) }

// writeBackRange is WriteBack for n bytes from pos, or for all of them if n is 0.
func (f fileSyncer) writeBackRange(pos, n int64) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	err := f.device.WriteBackRange(pos, n)
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		f.shared.firstErr.CompareAndSwap(nil, &err)
	}
	return err
}

// syncBacklogs keeps a large sync from flooding the device. If the files have more than
// limits.BacklogBytes of unsynced data in total, it writes back and syncs those with the most, one at a
// time. It returns the files that still need a sync.
func (s *syncer) syncBacklogs(files []File) (rest []File, err error) {
	total := int64(0)
	for _, f := range files {
		total += backlogOf(f)
	}
	if total <= s.limits.BacklogBytes {
		return files, nil
	}
	for _, f := range files {
		// Leave a file to the caller if its backlog is at most one step, or a small share of the total.
		// Fewer than limits.PacedFiles files can have a larger share.
		if backlogOf(f) <= max(s.limits.StepBytes, total/s.limits.PacedFiles) {
			rest = append(rest, f)
			continue
		}
		if err := f.(syncedFile).fileSyncer().writeBackBacklog(); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			return nil, err
		}
		if err := f.Sync(); err != nil {
			return nil, err
		}
	}
	return rest, nil
}

func backlogOf(file File) int64 {
	if f, ok := file.(syncedFile); ok {
		return f.fileSyncer().backlog.Load()
	}
	return 0
}

// writeBackBacklog writes the backlog back in steps, so that the following sync has little left to do. It
// repeats that for what was appended meanwhile, until at most one step remains or a round fails to halve
// the backlog.
func (f fileSyncer) writeBackBacklog() error {
	step := f.shared.limits.StepBytes
	// limit is the largest backlog that is worth another round. Its initial value admits the first round.
	limit := f.backlog.Load() * 2
	for {
		size := f.backlog.Swap(0)
		if size <= step || size > limit {
			return nil
		}
		end := f.writeEnd.Load()
		for pos := max(end-size, 0); pos < end; pos += step {
			// Start this step and the next, but wait only for this one, so that the device stays busy.
			f.device.StartWriteBack(pos, 2*step)
			if err := f.writeBackRange(pos, step); err != nil {
				return err
			}
		}
		limit = size / 2
	}
}
