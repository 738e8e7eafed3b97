package logdir

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// deleteRetrier retries the deletions of logs that failed for lack of space. A deletion needs space because
// it is first recorded in the journal.
type deleteRetrier struct {
	dir     *Dir
	pending []storage.LogID
	retryAt clock.Instant // valid while pending is not empty
}

func (d *deleteRetrier) add(id storage.LogID, now clock.Instant) {
	d.pending = append(d.pending, id)
	d.retryAt = now.Add(noSpaceRetryDelay)
}

func (d *deleteRetrier) nextWake() clock.Instant {
	if len(d.pending) == 0 {
		return clock.Never
	}
	return d.retryAt
}

func (d *deleteRetrier) wake(now clock.Instant) {
	if now >= d.nextWake() {
		d.retry(now)
	}
}

// retry submits the pending deletions. A partition may have been assigned to this node again in the meantime.
// Its new log has the same id, so the deletion would remove the new records. It is therefore dropped if the
// new replica has durable records, and postponed while its first append or reset is in flight.
func (d *deleteRetrier) retry(now clock.Instant) {
	if len(d.pending) == 0 {
		return
	}
	assert.Reached("broker: log deletion retried on a full disk")
	ids := d.pending
	d.pending = nil
	for _, id := range ids {
		written, writing := d.dir.Logs.InUse(id)
		switch {
		case written: // the new replica has replaced the old log
		case writing:
			d.add(id, now)
		default:
			d.dir.Submit(job.Delete{Log: id})
		}
	}
}
