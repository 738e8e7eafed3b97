package partition

import (
	"cmp"
	"errors"
	"log/slog"
	"math/bits"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

const (
	defaultSplitStepBytes = 64 << 20
	// reclaimScanInterval is the pause between two searches for deleted records, and reclaimBackoff
	// that after a failure.
	reclaimScanInterval = time.Second
	reclaimBackoff      = 10 * time.Second
)

// reclaimer frees the deleted records that share a segment with retained ones, while the disk is low on
// space. Every replica does so for its own log, by splitting that segment in steps. In a step, a job.CopyTail
// copies retained batches from the end of the segment to a new one, and a job.Split installs that and frees
// the bytes that it replaces. The node runs one step at a time, each after a measurement of the disk.
type reclaimer struct {
	table   *Table
	queue   []*Partition // logs whose first segment has deleted records, the most deleted first
	scanAt  clock.Instant
	current *Partition // the log with an outstanding CopyTail or Split
}

// needsReclaim reports whether the directory is low on space, and its store is able to remove files.
func (d *directory) needsReclaim() bool { return d.Space.Low() && !d.fileRemovalBlocked() }

// maybeStartStep starts a step if one is due.
func (r *reclaimer) maybeStartStep(at Moment, out *Out) {
	t := r.table
	if !slices.ContainsFunc(t.dirs, (*directory).needsReclaim) || t.maintenance.stopped || !t.cleanupEnabled() {
		r.queue = nil
		return
	}
	// Wait for the current step, and for any outstanding job.Roll.
	if r.current != nil || len(t.cleaner.rolling) > 0 {
		return
	}
	if len(r.queue) == 0 && at.Now >= r.scanAt {
		r.scan(at.Now)
	}
	for len(r.queue) > 0 {
		p := r.queue[0]
		first, ok := r.partlyDeleted(p)
		if !ok {
			r.queue = r.queue[1:]
			continue
		}
		if first.Active {
			// The active segment cannot be split, so roll the log. It stays first in the queue, for rollDone.
			t.cleaner.roll(p, out)
			return
		}
		r.current = p
		r.queue = r.queue[1:]
		t.cleaner.abandonPass(p) // a compaction pass must not continue across a split
		t.submit(p, job.CopyTail{Log: p.logID(), View: p.view, MaxBytes: r.stepBytes(p), Urgent: t.spaceOf(p).Full()}, out)
		return
	}
}

// scan queues the logs by the share of their first segment's offsets that is deleted.
func (r *reclaimer) scan(now clock.Instant) {
	r.scanAt = now.Add(reclaimScanInterval)
	share := map[*Partition]uint64{}
	for _, p := range r.table.sortedPartitions() {
		if first, ok := r.partlyDeleted(p); ok {
			// The share is a 64-bit binary fraction, since the broker's state machines use no floating point.
			deleted, total := p.view.Start()-first.Base, first.Next-first.Base
			share[p], _ = bits.Div64(uint64(deleted), 0, uint64(total))
			r.queue = append(r.queue, p)
		}
	}
	slices.SortStableFunc(r.queue, func(a, b *Partition) int { return cmp.Compare(share[b], share[a]) })
}

// partlyDeleted returns the first segment of p, and reports whether it can be split and the log starts within
// it. A split needs an open, intact log that is not being truncated or moved, in a directory that needs the
// space.
func (r *reclaimer) partlyDeleted(p *Partition) (storage.SegmentInfo, bool) {
	t := r.table
	intact := p.offlineErr == nil && p.corruption() == nil
	if t.stillOpen(p) && intact && !p.truncating && t.dirOf(p).needsReclaim() && !t.mover.isMoving(p) {
		for first := range p.view.Segments() {
			return first, first.Base < p.view.Start() && p.view.Start() < first.Next
		}
	}
	return storage.SegmentInfo{}, false
}

// stepBytes is how much a step may copy. A step can occupy twice that on disk.
//
// A disk has a reserve, free space that client data may not use; the free space beyond it is usable. The disk is low
// below twice the reserve, and full once only the reserve is left. The limit leaves half of the free space of a full
// disk for offset commits, and avoids filling a disk that is only low.
func (r *reclaimer) stepBytes(p *Partition) int64 {
	space := r.table.spaceOf(p)
	room := space.Free() / 4
	if !space.Full() {
		room = max(space.Usable()/2, space.Reserve()/16)
	}
	return max(min(room, cmp.Or(r.table.cfg.SplitStepBytes, defaultSplitStepBytes)), 1)
}

// rollDone takes the result of every job.Roll, whether or not the reclaimer asked for it, and resumes the queue.
func (r *reclaimer) rollDone(res job.Result, at Moment, out *Out) {
	if res.Err != nil {
		r.queue = nil
	} else if len(r.queue) > 0 {
		r.maybeStartStep(at, out)
	}
}

// jobDone takes the result of a CopyTail or a Split.
func (r *reclaimer) jobDone(res job.Result, at Moment, out *Out) {
	t, p := r.table, r.current
	// A CopyTail has made a copy, which a Split must install.
	if res.Err == nil && res.Progress.Swap {
		t.submit(p, job.Split{Log: p.logID()}, out) // even if p was dropped: it removes the copy then
		return
	}
	r.current = nil
	open := t.stillOpen(p)
	_, isSplit := res.Job.(job.Split)
	switch {
	// The log was closed or changed meanwhile, or CopyTail found nothing worth copying. Try the next log.
	case !open || errors.Is(res.Err, storage.ErrGone), res.Err == nil && !isSplit:
		r.maybeStartStep(at, out)
	case res.Err != nil:
		r.scanAt = at.Now.Add(reclaimBackoff)
		out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "cannot free deleted records; add space, or delete whole segments or topics",
			Attrs: append(p.attrs(), slog.String("err", res.Err.Error()))})
		t.readFailed(p, res.Err, at, out)
	default:
		// The Split has succeeded. The next step follows a new measurement of the disk and a new scan.
		if freed := p.view.Size() - res.View.Size(); freed > 0 {
			out.Lines = append(out.Lines, Line{Level: slog.LevelInfo, Text: "freed deleted records",
				Attrs: append(p.attrs(), slog.Int64("bytes", freed))})
		}
		p.view = res.View
		r.queue, r.scanAt = nil, at.Now
		t.spaceOf(p).RequestMeasurement(at.Now)
	}
}
