package vfs

// This file syncs files of the operating system. To write back is to send dirty pages to the device
// without making them durable (sync_file_range). A file's backlog is the bytes written to it since its
// last sync began.

import (
	"errors"
	"os"
	"slices"
	"sync"
	"time"
)

// These limits keep the device's queue short. Another sync waits behind everything in it,
// and so may an append, for which the file system can have to read or lock its metadata.
const (
	// maxParallelSyncs is how many files SyncFiles writes or syncs at a time.
	maxParallelSyncs = 16
	// maxBacklogBytes is the most unsynced data that SyncFiles submits at once. A larger backlog is
	// written back in steps. The limit exceeds what concurrent appends have in flight, so they are not
	// slowed.
	maxBacklogBytes = 40 << 20
	// writeBackStepBytes is how much is written back in one step. Two steps are in flight.
	writeBackStepBytes = 2 << 20
	// maxPacedFiles bounds the files that are synced one by one. With more, a checkpoint
	// would fall behind the appends.
	maxPacedFiles = 64
)

// sync runs do, which is a sync, and counts and times it. After one sync has failed, it returns that
// error without running do.
func (s *osFS) sync(do func() error) error {
	if failed := s.syncErr.Load(); failed != nil {
		return *failed
	}
	s.syncs.Add(1)
	start := time.Now()
	err := do()
	if s.onSync != nil {
		s.onSync(time.Since(start))
	}
	if err != nil {
		s.syncErr.CompareAndSwap(nil, &err)
	}
	return err
}

func (s *osFS) SyncDir(dir string) error {
	f, err := os.Open(s.path(dir))
	if err != nil {
		return err
	}
	if err := s.sync(f.Sync); err != nil {
		f.Close()
		return err
	}
	return f.Close()
}

// SyncFiles implements FS. It avoids syncfs, which also waits for other programs' data and reports
// their errors. If there are many files it writes them all back first, so that the first sync commits
// the metadata of all and the others only flush the device.
func (s *osFS) SyncFiles(files []File) error {
	files, err := syncBacklogs(files)
	if err != nil {
		return err
	}
	if len(files) == 1 {
		return files[0].Sync()
	}
	if len(files) > maxParallelSyncs {
		if err := writeBackAll(files); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			return err
		}
	}
	// There is one worker per element of errs. Worker w syncs every len(errs)-th file, starting at w.
	errs := make([]error, min(len(files), maxParallelSyncs))
	var wg sync.WaitGroup
	for w := range errs {
		wg.Go(func() {
			for i := w; i < len(files) && errs[w] == nil; i += len(errs) {
				errs[w] = files[i].Sync()
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// writeBackAll writes the files back, maxParallelSyncs at a time: it starts them all and then waits for
// each. A range of 0, 0 means the whole file.
func writeBackAll(files []File) error {
	for chunk := range slices.Chunk(files, maxParallelSyncs) {
		for _, f := range chunk {
			o, ok := f.(*osFile)
			if !ok {
				return errors.ErrUnsupported
			}
			startWriteBack(o.f, 0, 0)
		}
		for _, f := range chunk {
			if err := f.(*osFile).WriteBack(); err != nil {
				return err
			}
		}
	}
	return nil
}

func (o *osFile) Sync() error { return o.sync(syncData) }

// sync syncs the file by calling syncFile. Callers that arrive during a running sync share the next one.
func (o *osFile) sync(syncFile func(*os.File) error) error {
	begunBefore := o.syncsBegun.Load()
	if !o.syncMu.TryLock() {
		startWriteBack(o.f, 0, 0) // keeps the device busy meanwhile
		o.syncMu.Lock()
	}
	defer o.syncMu.Unlock()
	// A sync that began after this call has succeeded, and it covers the caller's writes.
	if o.syncsBegun.Load() != begunBefore && o.fs.syncErr.Load() == nil {
		return nil
	}
	o.syncsBegun.Add(1)
	o.backlog.Store(0)
	return o.fs.sync(func() error { return o.withPath(syncFile(o.f)) })
}

// WriteBack implements WriteBacker.
func (o *osFile) WriteBack() error { return o.writeBackRange(0, 0) }

// writeBackRange is WriteBack for n bytes from pos, or for all of them if n is 0.
func (o *osFile) writeBackRange(pos, n int64) error {
	o.syncMu.Lock()
	defer o.syncMu.Unlock()
	err := o.withPath(writePages(o.f, pos, n))
	if err != nil && !errors.Is(err, errors.ErrUnsupported) {
		o.fs.syncErr.CompareAndSwap(nil, &err)
	}
	return err
}

// syncBacklogs keeps a large sync from flooding the device. If the files have more than
// maxBacklogBytes of unsynced data in total, it writes back and syncs those with the most, one at a
// time. It returns the files that still need a sync.
func syncBacklogs(files []File) (rest []File, err error) {
	total := int64(0)
	for _, f := range files {
		total += backlogOf(f)
	}
	if total <= maxBacklogBytes {
		return files, nil
	}
	for _, f := range files {
		// Leave a file to the caller if its backlog is at most one step, or a small share of the total.
		// Fewer than maxPacedFiles files can have a larger share.
		if backlogOf(f) <= max(writeBackStepBytes, total/maxPacedFiles) {
			rest = append(rest, f)
			continue
		}
		if err := f.(*osFile).writeBackBacklog(); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			return nil, err
		}
		if err := f.Sync(); err != nil {
			return nil, err
		}
	}
	return rest, nil
}

func backlogOf(f File) int64 {
	if o, ok := f.(*osFile); ok {
		return o.backlog.Load()
	}
	return 0
}

// writeBackBacklog writes the backlog back in steps of writeBackStepBytes, so that the following sync has little left to do.
// It repeats that for what was appended meanwhile, until at most one step remains or a round fails to
// halve the backlog.
func (o *osFile) writeBackBacklog() error {
	// limit is the largest backlog that is worth another round. Its initial value admits the first round.
	limit := o.backlog.Load() * 2
	for {
		size := o.backlog.Swap(0)
		if size <= writeBackStepBytes || size > limit {
			return nil
		}
		end := o.writeEnd.Load()
		for pos := max(end-size, 0); pos < end; pos += writeBackStepBytes {
			// Start this step and the next, but wait only for this one, so that the device stays busy.
			startWriteBack(o.f, pos, 2*writeBackStepBytes)
			if err := o.writeBackRange(pos, writeBackStepBytes); err != nil {
				return err
			}
		}
		limit = size / 2
	}
}
