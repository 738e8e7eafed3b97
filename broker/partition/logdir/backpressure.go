package logdir

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/storage/job"
)

// maxHold is the longest time for which a job is held. It keeps requests from timing out behind a slow checkpoint,
// and lets the watchdog find a disk that has hung during one.
const maxHold = time.Second

// heldJobs are the jobs that wait for the running checkpoint to end. Appends are held once too many bytes have been
// appended during it (checkpointer.isBehind), which bounds what a restart must replay. The first held job is such an
// append. All later jobs of the same I/O queue, job.Logs, wait behind it, because their order must not change.
type heldJobs struct {
	jobs  []job.Job
	until clock.Instant // when they are released at the latest
}

func (h *heldJobs) add(j job.Job, now clock.Instant) {
	if len(h.jobs) == 0 {
		h.until = now.Add(maxHold)
	}
	h.jobs = append(h.jobs, j)
}

func (h *heldJobs) nextWake() clock.Instant {
	if len(h.jobs) == 0 {
		return clock.Never
	}
	return h.until
}

// releaseHeld submits the held jobs.
func (d *Dir) releaseHeld() {
	jobs := d.held.jobs
	d.held.jobs = nil
	for _, j := range jobs {
		d.submitNow(j)
	}
}
