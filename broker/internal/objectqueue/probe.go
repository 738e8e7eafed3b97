package objectqueue

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/objstore"
)

// probeInterval is the time between two probes of a store that works.
const probeInterval = time.Minute

// probe periodically checks that the store responds, and that no other cluster uses it.
type probe struct {
	task    claimTask
	running objstore.TaskID // or 0
	owned   bool            // the store is known to be this cluster's, so tasks may run
	due     clock.Instant
	backoff backoff
}

func (p *probe) nextStart() clock.Instant {
	if p.running != 0 {
		return clock.Never
	}
	return p.due
}

func (q *Queue) probeDone(err error, started, now clock.Instant, out *Out) {
	p := &q.probe
	p.running = 0
	if err == nil {
		p.owned, p.backoff, p.due = true, backoff{}, now.Add(probeInterval)
		q.forgetIdleFailures(now)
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

// forgetIdleFailures ends the backoff of each class whose callers have given up. No task would otherwise show that
// the store is back.
func (q *Queue) forgetIdleFailures(now clock.Instant) {
	for class := range q.classes {
		c := &q.classes[class]
		if c.running+len(c.waiting) == 0 && now.Sub(c.backoff.resumeAt) >= probeInterval/2 {
			c.backoff = backoff{}
		}
	}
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
