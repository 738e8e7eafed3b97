package job

import (
	"time"

	"github.com/pawlbroker/pawl/internal/assert"
)

// A commitDelay lets the requests that producers have in flight share one sync.
//
// A producer with a fixed number of requests in flight sends the next when one is acknowledged. Without a delay, its
// requests split into two groups that sync in turn, so each waits for two syncs. With it, a sync waits briefly until as
// many batches are ready as were in flight when the last sync ended. Under other loads they do not arrive in time, so
// each delay that expires makes the next one rarer.
type commitDelay struct {
	expected int           // batches to wait for
	limit    time.Duration // of the wait
	lastSync time.Duration // its duration

	waiting  bool
	deadline time.Duration

	backoff int // syncs to leave undelayed after the next expiry; it grows with expiries and shrinks with successes
	skip    int // syncs that are still to be left undelayed
}

const (
	// A sync that is faster than minDelayedSync is never delayed.
	minDelayedSync = 500 * time.Microsecond
	maxCommitDelay = 5 * time.Millisecond
	// With more than maxDelayedBytes in flight, a disk's bandwidth matters more than its latency, and it must not idle.
	maxDelayedBytes = 128 << 10
	maxDelayBackoff = 1024
)

// syncLoad is what some jobs ask of a sync.
type syncLoad struct {
	batches int   // that must become durable
	bytes   int64 // of all appends
	others  int   // jobs that are not appends
}

func syncLoadOf(jobs []Job) (l syncLoad) {
	for _, j := range jobs {
		a, ok := j.(Append)
		if !ok {
			l.others++
		} else if !a.PageCache {
			l.batches += len(a.Batches)
		}
		l.bytes += a.bytes()
	}
	return l
}

func (l syncLoad) plus(m syncLoad) syncLoad {
	return syncLoad{l.batches + m.batches, l.bytes + m.bytes, l.others + m.others}
}

func (l syncLoad) minus(m syncLoad) syncLoad {
	return l.plus(syncLoad{-m.batches, -m.bytes, -m.others})
}

// mayWait reports whether the jobs are only small appends, of which some need a sync.
func (l syncLoad) mayWait() bool { return l.batches > 0 && l.others == 0 && l.bytes <= maxDelayedBytes }

// wait returns for how much longer the ready jobs should wait for others. If it returns 0, their sync must begin.
func (d *commitDelay) wait(ready syncLoad, now time.Duration) time.Duration {
	incomplete := ready.mayWait() && ready.batches < d.expected
	if !d.waiting {
		if !incomplete {
			return 0
		}
		d.waiting, d.deadline = true, now+d.limit
	}
	switch {
	case now >= d.deadline:
		assert.Reached("job: commit delay expired")
		d.backoff = min(2*d.backoff+1, maxDelayBackoff)
		d.skip = d.backoff
	case incomplete:
		return d.deadline - now
	default:
		assert.Reached("job: commit delay ended early")
		d.backoff = d.backoff * 3 / 4
	}
	d.waiting, d.expected = false, 0
	return 0
}

// synced takes the duration of a sync, and all jobs that were in flight at its end, including its own.
func (d *commitDelay) synced(took time.Duration, inFlight syncLoad) {
	usual := min(took, d.lastSync) // one slow sync does not count
	d.lastSync, d.expected = took, 0
	if d.skip > 0 {
		d.skip--
	} else if usual >= minDelayedSync && inFlight.mayWait() {
		// Requests differ in their numbers of batches.
		d.expected = inFlight.batches - inFlight.batches/8
		// A wait that is as long as a sync would gain nothing.
		d.limit = min(usual*3/4, maxCommitDelay)
	}
}
