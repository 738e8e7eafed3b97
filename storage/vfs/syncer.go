package vfs

// This file and sync_pace.go decide when files are written back and synced. To write back is to send dirty pages to the
// device without making them durable (sync_file_range). A file's backlog is the bytes written to it since
// its last sync began. The system calls are behind RangeWriteBacker, so the simulator runs this code too.

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// SyncLimits keep the device's queue short, because any other sync waits behind everything in that queue. So may an
// append, if the file system has to read or lock its metadata for it. All limits must be positive.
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

	bytesWritten atomic.Int64
	syncs        atomic.Int64
	onSync       func(time.Duration) // or nil

	// firstErr is the error of the first failed sync or write-back, or nil. The kernel reports a failed
	// write only once per open file, so every later sync returns this error instead: the contents of the
	// disk are unknown.
	firstErr atomic.Pointer[error]
}

// syncState is the sync state of one open file. A broker has one for each partition, so it is kept small.
type syncState struct {
	mu         sync.Mutex    // one sync or write-back runs at a time; see syncer.firstErr
	syncsBegun atomic.Uint64 // changed under mu

	// The backlog, which only paces write-back, is taken to end at writeEnd: the end of the last write.
	backlog, writeEnd atomic.Int64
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
	if len(files) == 1 && backlogOf(files[0]) <= s.limits.BacklogBytes {
		return files[0].Sync()
	}
	// Sync the files with large backlogs one by one, and then the rest a few at a time.
	p := s.newPace(files)
	files, err := p.syncBacklogs(files)
	if err != nil {
		return err
	}
	if len(files) > s.limits.Parallel {
		if err := p.inChunks(files, writeBackTogether); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	return p.inChunks(files, s.syncTogether)
}

// syncTogether syncs the files concurrently.
func (s *syncer) syncTogether(files []File) error {
	errs := make([]error, len(files))
	var others sync.WaitGroup
	for i, f := range files {
		if s.goroutines && i < len(files)-1 {
			others.Go(func() { errs[i] = f.Sync() })
		} else {
			errs[i] = f.Sync()
		}
	}
	others.Wait()
	return errors.Join(errs...)
}

// writeBackTogether starts to write each file back, and then waits for each.
func writeBackTogether(files []File) error {
	for _, file := range files {
		f, ok := file.(syncedFile)
		if !ok {
			return errors.ErrUnsupported
		}
		f.fileSyncer().device.StartWriteBack(0, 0) // the whole file
	}
	for _, file := range files {
		if err := file.(syncedFile).fileSyncer().WriteBack(); err != nil {
			return err
		}
	}
	return nil
}

// wrote records a write of n bytes at pos.
func (f fileSyncer) wrote(pos int64, n int) {
	f.writeEnd.Store(pos + int64(n))
	f.backlog.Add(int64(n))
	f.shared.bytesWritten.Add(int64(n))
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
