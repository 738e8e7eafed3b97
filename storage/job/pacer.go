package job

import (
	"cmp"
	"time"
)

// A Pacer runs background work, such as compaction and consumers' reads from disk, as fast as it can without doubling
// the latency of commits.
//
// The work consists of steps, and the Pacer controls its concurrency: the mean number of steps in progress, which may
// be less than one. For each window of time it compares the slowest commit with the baseline, which is the usual
// slowest commit of a window without background work. It then lowers or raises the concurrency. A user waits for
// a consumer's reads, so if they are the only work, they yield only once commits are also slow in absolute terms.
//
// No work starves: it is never slowed below a multiple of the append rate, so that it still catches up. A Pacer does no
// I/O and no locking, and its times are on one monotonic clock. The zero Pacer has seen no appends.
//
// A host has one for each directory, and calls Submitted, Completed and Pause. The event loop has another for the work
// that it schedules itself, and calls Appended, Committed and Period.
type Pacer struct {
	// Appends are counted in consecutive windows of rateWindow. The current one began at rateStart.
	rateStart                   time.Duration
	currentBytes, previousBytes int64

	latencyStart time.Duration // when the current latency window began
	slowest      time.Duration // commit of that window
	baseline     time.Duration // 0 if unknown
	baselineAt   time.Duration // when it was last measured
	busyUntil    time.Duration // when the latest step is expected to end
	choresUntil  time.Duration // the same for the steps that are not a consumer's reads
	concurrency  int64         // in units of 1/oneStep; 0 means oneStep

	// A host's appends complete in order, and one at a time is timed.
	submitted, completed, timed int64
	timedSince                  time.Duration
	lastRelease                 time.Duration // when the latest delay ends
}

const (
	rateWindow    = 500 * time.Millisecond
	latencyWindow = 100 * time.Millisecond
	// After maxBaselineAge of uninterrupted work, the work slows down so that the baseline is measured afresh.
	maxBaselineAge = 30 * time.Second
	// harmlessLatency is tolerated however low the baseline is.
	harmlessLatency = 2 * time.Millisecond
	// catchUpLatency is tolerated while the only work is consumers' reads.
	catchUpLatency = 20 * time.Millisecond

	oneStep                        = 256
	maxSlowdown                    = 8
	minConcurrency, maxConcurrency = oneStep / maxSlowdown, oneStep * 8
	// catchUpFactor is how many times faster than the appends background work may always run.
	catchUpFactor = 8
	// MaxPause is the longest pause.
	MaxPause = 50 * time.Millisecond
	// minPause is the shortest pause. A shorter one is skipped.
	minPause = 500 * time.Microsecond
	// A read that is faster than cachedTimePerMiB is taken to have come from the page cache, and gets no pause. A
	// smaller read counts as one MiB.
	cachedTimePerMiB = 150 * time.Microsecond
)

// Submitted must be called with each job that is submitted for the directory.
func (p *Pacer) Submitted(j Job, now time.Duration) {
	if a, ok := j.(Append); ok {
		p.Appended(a.bytes(), now)
		p.submitted++
		if p.completed >= p.timed {
			p.timed, p.timedSince = p.submitted, now
		}
	}
}

// Completed must be called with each result of the directory's jobs.
func (p *Pacer) Completed(r *Result, now time.Duration) {
	if _, ok := r.Job.(Append); ok && !r.Unsynced {
		p.completed++
		if p.completed == p.timed {
			p.Committed(now-p.timedSince, now)
		}
	}
}

// Appended counts an append that background work must yield to.
func (p *Pacer) Appended(bytes int64, now time.Duration) {
	p.advance(now)
	p.currentBytes += bytes
}

// advance moves to the rate window that contains now.
func (p *Pacer) advance(now time.Duration) {
	switch elapsed := now - p.rateStart; {
	case elapsed >= 2*rateWindow:
		p.rateStart, p.previousBytes, p.currentBytes = now, 0, 0
	case elapsed >= rateWindow:
		p.rateStart, p.previousBytes, p.currentBytes = p.rateStart+rateWindow, p.currentBytes, 0
	}
}

// Committed takes the latency of an append that has just been committed. A sample of the appends is enough.
func (p *Pacer) Committed(latency, now time.Duration) {
	p.slowest = max(p.slowest, latency)
	if now-p.latencyStart < latencyWindow {
		return
	}
	busy := p.busyUntil > p.latencyStart
	// The live load may change during work that never ends, so the lowest concurrency counts as no work.
	if !busy || p.concurrency == minConcurrency {
		p.baseline = cmp.Or(p.baseline, p.slowest)
		p.baseline += (min(p.slowest, 4*p.baseline) - p.baseline) / 8 // one stall has little weight
		p.baselineAt = now
	} else if now-p.baselineAt > maxBaselineAge {
		p.baseline = 0
	}
	onlyConsumers := p.choresUntil <= p.latencyStart
	tolerated := max(2*p.baseline, harmlessLatency)
	if onlyConsumers {
		tolerated = max(tolerated, catchUpLatency)
	}
	switch concurrency := cmp.Or(p.concurrency, oneStep); {
	case !busy: // the next work may be of another kind
		p.concurrency = concurrency + (oneStep-concurrency)/8
	case p.slowest > tolerated:
		p.concurrency = max(concurrency*2/3, minConcurrency)
	case onlyConsumers && p.slowest < catchUpLatency/2:
		p.concurrency = min(concurrency*2, maxConcurrency)
	default:
		p.concurrency = min(concurrency*5/4, maxConcurrency)
	}
	p.latencyStart, p.slowest = now, 0
}

// Period must be called for each step of background work, with the bytes that a step moves and the time that it takes.
// It returns the time from the start of this step to the start of the next, which is 0 without appends. If it is less
// than took, steps may overlap.
func (p *Pacer) Period(moved int64, took, now time.Duration) time.Duration {
	period := p.readPeriod(moved, took, now)
	p.choresUntil = max(p.choresUntil, now+max(period, took))
	return period
}

// readPeriod is Period for a consumer's read.
func (p *Pacer) readPeriod(moved int64, took, now time.Duration) time.Duration {
	period := min(took*oneStep/time.Duration(cmp.Or(p.concurrency, oneStep)), p.catchUpPeriod(moved, now))
	p.busyUntil = max(p.busyUntil, now+max(period, took))
	return period
}

// catchUpPeriod is the period with which the work runs at catchUpFactor times the append rate.
func (p *Pacer) catchUpPeriod(moved int64, now time.Duration) time.Duration {
	p.advance(now)
	appended := max(p.currentBytes, p.previousBytes)
	if appended == 0 {
		return 0
	}
	const maxMoved = 1 << 32 // keeps the product from overflowing
	return time.Duration(min(moved, maxMoved)) * rateWindow / time.Duration(catchUpFactor*appended)
}

// Pause returns how long to delay the result of a job that took the given time. A compaction or a consumer starts its
// next job only after that result.
func (p *Pacer) Pause(r *Result, took, now time.Duration) time.Duration {
	moved := backgroundBytes(r)
	wasCached := took < (time.Duration(max(moved, 1<<20))*cachedTimePerMiB)>>20
	if moved == 0 || wasCached {
		return 0
	}
	if _, isRead := r.Job.(Read); isRead {
		return p.pauseFor(p.readPeriod(moved, took, now), moved, took, now)
	}
	return p.Delay(moved, took, now)
}

// Delay returns how long a task must wait after a step that has just ended. All tasks share the concurrency, but the
// bounds apply to each alone.
func (p *Pacer) Delay(moved int64, took, now time.Duration) time.Duration {
	return p.pauseFor(p.Period(moved, took, now), moved, took, now)
}

// pauseFor is Delay for a step whose period is known.
func (p *Pacer) pauseFor(period time.Duration, moved int64, took, now time.Duration) time.Duration {
	start := now - took
	due := max(p.lastRelease, start) + period
	due = min(due, now+MaxPause, start+maxSlowdown*took, start+p.catchUpPeriod(moved, now))
	p.lastRelease = max(p.lastRelease, due)
	if due-now < minPause {
		return 0
	}
	return due - now
}

// backgroundBytes returns how many bytes a job has read if it is background work, and otherwise 0.
func backgroundBytes(r *Result) int64 {
	switch j := r.Job.(type) {
	case Read:
		// A follower fetches its backlog and its live partitions in one request, so a pause would delay commits.
		if j.Consumer {
			return r.Region.Len
		}
	case Compact:
		return r.Progress.ReadBytes
	}
	return 0
}
