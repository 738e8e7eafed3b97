package vfs

// This file paces a large sync, such as a checkpoint's, because the sync of an append waits behind whatever is in
// the device's queue. While other writes arrive, a large sync yields: it keeps only a fraction of SyncLimits in
// flight. It stops yielding once those writes amount to half of its own work, so that it cannot fall behind them.
//
// A file's backlog is the bytes written to it since its last sync began. To write back is to
// send dirty pages to the device without making them durable. A large backlog is written back in
// steps of SyncLimits.StepBytes, or in smaller ones while the sync yields.

import "errors"

// yieldDivisor divides what a sync has in flight while it yields.
const yieldDivisor = 8

// A syncPace is the state of one call of SyncFiles.
type syncPace struct {
	*syncer             // the limits and counters of the whole file system
	backlogBytes  int64 // of all its files
	large         bool  // it exceeds limits.BacklogBytes or limits.PacedFiles
	writtenBefore int64 // syncer.bytesWritten when it began
}

func (s *syncer) newPace(files []File) syncPace {
	p := syncPace{syncer: s, writtenBefore: s.bytesWritten.Load()}
	for _, f := range files {
		p.backlogBytes += backlogOf(f)
	}
	p.large = p.backlogBytes > s.limits.BacklogBytes || int64(len(files)) > s.limits.PacedFiles
	return p
}

func backlogOf(file File) int64 {
	if f, ok := file.(syncedFile); ok {
		return f.fileSyncer().backlog.Load()
	}
	return 0
}

// yields reports whether the next step must be a small one.
func (p syncPace) yields() bool {
	otherWrites := p.bytesWritten.Load() - p.writtenBefore
	ownWork := max(p.backlogBytes, p.limits.BacklogBytes)
	return p.large && otherWrites > 0 && otherWrites < ownWork/2
}

// inChunks calls do with as many of the files at a time as may be in flight.
func (p syncPace) inChunks(files []File, do func([]File) error) error {
	for len(files) > 0 {
		n := p.limits.Parallel
		if p.yields() {
			n = max(n/yieldDivisor, 1)
		}
		n = min(n, len(files))
		if err := do(files[:n]); err != nil {
			return err
		}
		files = files[n:]
	}
	return nil
}

// syncBacklogs keeps a large sync from flooding the device. If the files have more than
// limits.BacklogBytes of unsynced data in total, it writes back and syncs those with the most, one at a
// time. It returns the files that still need a sync.
func (p syncPace) syncBacklogs(files []File) (rest []File, err error) {
	if p.backlogBytes <= p.limits.BacklogBytes {
		return files, nil
	}
	for _, f := range files {
		// Leave a file to the caller if its backlog is at most one step, or a small share of the total.
		// Fewer than limits.PacedFiles files can have a larger share.
		if backlogOf(f) <= max(p.limits.StepBytes, p.backlogBytes/p.limits.PacedFiles) {
			rest = append(rest, f)
			continue
		}
		if err := p.writeBackBacklog(f.(syncedFile).fileSyncer()); err != nil && !errors.Is(err, errors.ErrUnsupported) {
			return nil, err
		}
		if err := f.Sync(); err != nil {
			return nil, err
		}
	}
	return rest, nil
}

// writeBackBacklog writes a file's backlog back in steps, so that the following sync has little left to do. It
// repeats that for what was appended meanwhile, until at most one step remains or a round fails to halve
// the backlog.
func (p syncPace) writeBackBacklog(f fileSyncer) error {
	// limit is the largest backlog that is worth another round. Its initial value admits the first round.
	limit := f.backlog.Load() * 2
	for {
		size := f.backlog.Swap(0)
		if size <= p.limits.StepBytes || size > limit {
			return nil
		}
		end := f.writeEnd.Load()
		if err := p.writeBackInSteps(f, max(end-size, 0), end); err != nil {
			return err
		}
		limit = size / 2
	}
}

// writeBackInSteps writes back the bytes from pos to end, and waits for each step.
func (p syncPace) writeBackInSteps(f fileSyncer, pos, end int64) error {
	for pos < end {
		step := p.limits.StepBytes
		if p.yields() {
			step = max(2*step/yieldDivisor, 1) // a fraction of the two steps that are otherwise in flight
		} else {
			// Start this step and the next, but wait only for this one, so that the device stays busy.
			f.device.StartWriteBack(pos, 2*step)
		}
		if err := f.writeBackRange(pos, step); err != nil {
			return err
		}
		pos += step
	}
	return nil
}
