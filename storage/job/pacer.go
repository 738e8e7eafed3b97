package job

import "time"

// A Pacer gives the background work of one directory, such as compaction and consumers' reads from disk, a lower
// priority than its appends. While appends arrive, the host delays the result of each background job by a pause, a
// multiple of the time that the job took. A compaction or a consumer starts its next job only after that result, so
// each of them leaves the disk and a processor mostly free.
//
// No work starves: a pause never slows it below a multiple of the append rate, so that it still catches up. A Pacer
// does no I/O and no locking, and the production host and the simulator both use it. Its times are on one monotonic
// clock. The zero Pacer has seen no appends.
type Pacer struct {
	// Appends are counted in consecutive windows of rateWindow. The current one began at windowStart.
	windowStart                 time.Duration
	currentBytes, previousBytes int64
}

const (
	rateWindow = 500 * time.Millisecond
	// pauseFactor is the ratio of a pause to the time of its job.
	pauseFactor = 7
	// catchUpFactor is how many times faster than the appends background work may always run.
	catchUpFactor = 8
	// MaxPause is the longest pause.
	MaxPause = 50 * time.Millisecond
	// minPause is the shortest pause. A shorter one is skipped.
	minPause = 500 * time.Microsecond
	// A read that is faster than cachedTimePerMiB is taken to have come from the page cache, and gets no pause.
	cachedTimePerMiB = 150 * time.Microsecond
)

// Submitted must be called with each job that is submitted for the directory. It counts the bytes of appends.
func (p *Pacer) Submitted(j Job, now time.Duration) {
	if a, ok := j.(Append); ok {
		p.Appended(a.bytes(), now)
	}
}

// Appended counts an append that background work must yield to.
func (p *Pacer) Appended(bytes int64, now time.Duration) {
	p.advance(now)
	p.currentBytes += bytes
}

// advance moves to the window that contains now.
func (p *Pacer) advance(now time.Duration) {
	switch elapsed := now - p.windowStart; {
	case elapsed >= 2*rateWindow:
		*p = Pacer{windowStart: now}
	case elapsed >= rateWindow:
		*p = Pacer{windowStart: p.windowStart + rateWindow, previousBytes: p.currentBytes}
	}
}

// Pause returns how long to delay the result of a job that took the given time.
func (p *Pacer) Pause(r *Result, took, now time.Duration) time.Duration {
	moved := backgroundBytes(r)
	pause := p.Period(moved, took, now) - took
	wasCached := took < (time.Duration(moved)*cachedTimePerMiB)>>20
	if pause < minPause || wasCached {
		return 0
	}
	return pause
}

// Period returns the time from the start of one step of background work to the start of the next, if a step moves
// the given bytes and takes the given time. It is 0 without appends. If it is less than took, steps must overlap in
// order to keep up with the appends.
func (p *Pacer) Period(moved int64, took, now time.Duration) time.Duration {
	p.advance(now)
	appended := max(p.currentBytes, p.previousBytes)
	if appended == 0 {
		return 0
	}
	yieldingPeriod := took + min(pauseFactor*took, MaxPause)
	// With catchUpPeriod, the work runs at catchUpFactor times the append rate.
	const maxMoved = 1 << 32 // keeps the product from overflowing
	catchUpPeriod := time.Duration(min(moved, maxMoved)) * rateWindow / time.Duration(catchUpFactor*appended)
	return min(yieldingPeriod, catchUpPeriod)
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
