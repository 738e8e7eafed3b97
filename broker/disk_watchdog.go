package broker

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/control/accrual"
	"github.com/pawlbroker/pawl/storage/job"
)

// A diskWatchdog wraps the node's Disk. It detects that writes to the logs have stopped
// completing, which heartbeats alone would hide.
type diskWatchdog struct {
	Disk
	now         func() clock.Instant
	detector    accrual.Detector
	outstanding int           // watched jobs without a final result
	since       clock.Instant // of the last result, or of the submission to an idle disk
}

func watched(j job.Job) bool {
	_, recovery := j.(job.Recover)
	return j.Lane() == job.Logs && !recovery
}

// Submit implements Disk.
func (w *diskWatchdog) Submit(j job.Job) {
	if watched(j) {
		if w.outstanding++; w.outstanding == 1 {
			w.detector.Age(w.lap())
		}
	}
	w.Disk.Submit(j)
}

func (w *diskWatchdog) done(res job.Result) {
	if watched(res.Job) && !res.Early {
		w.outstanding--
		w.detector.Observe(w.lap())
	}
}

// lap returns the time elapsed since w.since, and resets w.since to now.
func (w *diskWatchdog) lap() time.Duration {
	previous := w.since
	w.since = w.now()
	return w.since.Sub(previous)
}

func (w *diskWatchdog) stalled() bool {
	return w.outstanding > 0 && w.now().Sub(w.since) > w.detector.Timeout()
}
