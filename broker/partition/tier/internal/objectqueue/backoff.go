package objectqueue

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

const (
	minBackoff = 50 * time.Millisecond
	maxBackoff = 2 * time.Second
)

// backoff is the state of a run of failures. The zero value stands for a store that works.
type backoff struct {
	err      error         // the latest failure
	since    clock.Instant // when the first failed task started
	failedAt clock.Instant // when delay last grew
	delay    time.Duration
	resumeAt clock.Instant
}

func (b *backoff) failing() bool { return b.err != nil }

// fail records the failure of a task. Tasks that ran concurrently count as one failure.
func (b *backoff) fail(err error, started, now clock.Instant) {
	if !b.failing() {
		b.since = started
	}
	if !b.failing() || started >= b.failedAt {
		b.failedAt = now
		b.delay = min(max(2*b.delay, minBackoff), maxBackoff)
	}
	b.err = err
	b.resumeAt = now.Add(b.delay)
}
