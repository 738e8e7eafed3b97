package objectqueue

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/objstore"
)

// Status describes a queue and its store. Counters start with the process.
type Status struct {
	// Err is the latest error of the longest current run of failures, or nil. FailingFor is the length of that run.
	Err        error
	FailingFor time.Duration
	Classes    [objstore.Classes]ClassStatus
	Traffic    objstore.Traffic
}

// ClassStatus counts the tasks of one class.
type ClassStatus struct {
	Waiting, Running  int
	Completed, Failed int64
	Time              time.Duration // how long the completed and failed tasks ran
}

// errHung is for a store whose requests cannot time out, such as a directory on a lost NFS server.
var errHung = fmt.Errorf("%w: a listing has not returned", objstore.ErrUnavailable)

// Status returns the current status.
func (q *Queue) Status(now clock.Instant) Status {
	s := Status{Traffic: q.traffic}
	observe := func(err error, since clock.Instant) {
		if err != nil && (s.Err == nil || now.Sub(since) > s.FailingFor) {
			s.Err, s.FailingFor = err, now.Sub(since)
		}
	}
	observe(q.probe.backoff.err, q.probe.backoff.since)
	if r, ok := q.running[q.probe.running]; ok && now.Sub(r.started) >= probeInterval {
		observe(errHung, r.started)
	}
	for class := range q.classes {
		c := &q.classes[class]
		observe(c.backoff.err, c.backoff.since)
		s.Classes[class] = ClassStatus{Waiting: len(c.waiting), Running: c.running, Completed: c.completed, Failed: c.failed, Time: c.taskTime}
	}
	return s
}

// TransferStatus is Status without the failures of cleanups. A node that may not delete can still upload and read.
func (q *Queue) TransferStatus(now clock.Instant) Status {
	transfers := *q
	transfers.classes[objstore.Cleanup].backoff = backoff{}
	return transfers.Status(now)
}
