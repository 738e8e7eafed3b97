package objectqueue

import (
	"errors"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/objstore"
)

const (
	// probeInterval is the time between two probes of a store that works.
	probeInterval = time.Minute
	// usedProbeInterval replaces it once the store has objects. A follower sends no other request, and elections and
	// /safe-to-restart depend on whether it could serve them.
	usedProbeInterval = 5 * time.Second
	// A class of tasks, such as uploads, counts as failing until one of its tasks succeeds. If none is submitted within
	// retryGrace after its backoff, a successful probe ends the failure instead.
	retryGrace = 5 * time.Second
)

// probe periodically checks that the store responds, and that it is this cluster's. A cluster claims a store by writing
// a marker object that names the cluster and a random store id. Each probe looks for that marker, and writes it if the
// store is unclaimed and the cluster has no objects yet.
type probe struct {
	task    claimTask       // does the check; task.want is the id given to RequireStore
	running objstore.TaskID // or 0
	owned   bool            // the store is known to be this cluster's, so tasks may run
	due     clock.Instant
	backoff backoff
}

// RequireStore sets the id of the store that has the cluster's objects, or 0 if there are none. No task starts until
// the node's store is known to be that one.
func (q *Queue) RequireStore(id objstore.StoreID) {
	p := &q.probe
	if id == p.task.want {
		return
	}
	p.task.want = id
	if id != 0 && id != p.task.seen {
		p.owned, p.due = false, 0
	} else if id != 0 && !p.backoff.failing() {
		p.due = 0 // begins the shorter interval
	}
}

// StoreID returns the id of the node's store, or 0 if that is not known yet.
func (q *Queue) StoreID() objstore.StoreID { return q.probe.task.seen }

// nextProbe returns when the next probe starts, or clock.Never while one runs. While probes succeed, one starts early
// for a failing class that no longer gets tasks, so that the probe can end the failure of that class.
func (q *Queue) nextProbe() clock.Instant {
	if q.probe.running != 0 {
		return clock.Never
	}
	next := q.probe.due
	if !q.probe.backoff.failing() {
		for class := range q.classes {
			next = min(next, q.classes[class].abandonedAt())
		}
	}
	return next
}

func (q *Queue) probeDone(r runningTask, res objstore.Result, now clock.Instant, out *Output) {
	p := &q.probe
	p.running = 0
	if res.Err != nil {
		q.probeFailed(res.Err, r.started, now, out)
		return
	}
	store := claimedID(res.Output)
	if p.task.want != 0 && store != p.task.want {
		p.due = now // RequireStore has named another store since this probe started
		return
	}
	p.owned = true
	p.task.seen = store
	p.backoff = backoff{}
	p.due = now.Add(probeInterval)
	if p.task.want != 0 {
		p.due = now.Add(usedProbeInterval)
	}
	for class := range q.classes {
		if c := &q.classes[class]; c.abandonedAt() <= now {
			c.backoff = backoff{}
		}
	}
}

// probeFailed schedules the next probe. A mere outage does not put the ownership of the store in doubt.
func (q *Queue) probeFailed(err error, started, now clock.Instant, out *Output) {
	p := &q.probe
	p.backoff.fail(err, started, now)
	p.due = p.backoff.resumeAt
	if errors.Is(err, objstore.ErrForeign) || errors.Is(err, objstore.ErrWrongStore) {
		p.owned = false
	}
	if p.owned {
		return
	}
	// The waiting tasks cannot start, so their callers learn the reason.
	for class := range q.classes {
		c := &q.classes[class]
		for _, task := range c.waiting {
			out.Finished = append(out.Finished, Finished{Task: task, Err: err})
		}
		c.failed += int64(len(c.waiting))
		c.waiting = nil
	}
}

// abandonedAt returns when the callers of a failing class count as having given up, or clock.Never. No task will then
// show that the store is back.
func (c *classQueue) abandonedAt() clock.Instant {
	if !c.backoff.failing() || c.running+len(c.waiting) > 0 {
		return clock.Never
	}
	return c.backoff.resumeAt.Add(retryGrace)
}
