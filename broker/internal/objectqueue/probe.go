package objectqueue

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/objstore"
)

const (
	// probeInterval is the time between two probes of a store that works.
	probeInterval = time.Minute
	// retryGrace is how long a class that has failed waits for another task, before a probe stands in for it.
	retryGrace = 5 * time.Second
)

// probe periodically checks that the store responds, and that no other cluster uses it.
type probe struct {
	task    claimTask
	running objstore.TaskID // or 0
	owned   bool            // the store is known to be this cluster's, so tasks may run
	due     clock.Instant
	backoff backoff
}

// nextProbe returns when the next probe starts, or clock.Never while one runs.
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

func (q *Queue) probeDone(err error, started, now clock.Instant, out *Out) {
	p := &q.probe
	p.running = 0
	if err == nil {
		p.owned, p.backoff, p.due = true, backoff{}, now.Add(probeInterval)
		for class := range q.classes {
			if c := &q.classes[class]; c.abandonedAt() <= now {
				c.backoff = backoff{}
			}
		}
		return
	}
	p.backoff.fail(err, started, now)
	p.due = p.backoff.resumeAt
	p.owned = p.owned && !errors.Is(err, objstore.ErrForeign)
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

// claimTask marks the store as a cluster's, unless another cluster has done so. Each cluster has a marker of its own,
// since stores have no portable conditional write. Of two clusters that claim a store at once, at least one sees the
// other's marker in its second listing.
type claimTask struct{ clusterID string }

func (claimTask) Class() objstore.Class { return objstore.Cleanup }
func (claimTask) MemoryBytes() int64    { return 0 }
func (claimTask) String() string        { return "check the store's owner" }

func (t claimTask) Run(s objstore.Store) (objstore.Output, error) {
	marked, err := t.checkMarkers(s)
	if err != nil || marked {
		return objstore.Output{}, err
	}
	if err := objstore.PutBytes(s, objstore.OwnerKey(t.clusterID), []byte(t.clusterID+"\n")); err != nil {
		return objstore.Output{}, err
	}
	_, err = t.checkMarkers(s)
	return objstore.Output{}, err
}

// checkMarkers reports whether the cluster's marker exists, and fails if another does.
func (t claimTask) checkMarkers(s objstore.Store) (marked bool, err error) {
	markers, err := objstore.ListAll(s, objstore.OwnerPrefix)
	if err != nil {
		return false, err
	}
	for _, m := range markers {
		if m.Key != objstore.OwnerKey(t.clusterID) {
			return false, fmt.Errorf("%w: it has the marker of cluster %s, and this is cluster %s; give pawl.remote.url another prefix",
				objstore.ErrForeign, strings.TrimPrefix(m.Key, objstore.OwnerPrefix), t.clusterID)
		}
	}
	return len(markers) > 0, nil
}
