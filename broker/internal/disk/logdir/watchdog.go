package logdir

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/control/accrual"
	"github.com/pawlbroker/pawl/storage/job"
)

// watchdog detects that writes to a directory's logs have stopped completing, which heartbeats
// alone would hide.
type watchdog struct {
	detector    accrual.Detector // derives the stall timeout from the gaps between results
	outstanding int              // watched jobs without a final result
	since       clock.Instant    // of the last result, or of the submission to an idle disk
}

// watched reports whether the watchdog tracks a job. It tracks the jobs that change logs, except recovery,
// which may take long on a healthy disk.
func watched(j job.Job) bool {
	_, recovery := j.(job.Recover)
	return j.Lane() == job.Logs && !recovery
}

func (w *watchdog) submitted(j job.Job, now clock.Instant) {
	if watched(j) {
		if w.outstanding++; w.outstanding == 1 {
			// The disk was idle until now. That time is not a gap between results; it only lets the
			// detector's memory of slow writes fade.
			w.detector.Age(w.lap(now))
		}
	}
}

func (w *watchdog) done(res *job.Result, now clock.Instant) {
	// An early result precedes the sync of an append, whose final result follows.
	if watched(res.Job) && !res.Early {
		w.outstanding--
		w.detector.Observe(w.lap(now))
	}
}

// lap returns the time elapsed since w.since, and resets w.since to now.
func (w *watchdog) lap(now clock.Instant) time.Duration {
	previous := w.since
	w.since = now
	return now.Sub(previous)
}

func (w *watchdog) stalled(now clock.Instant) bool {
	return w.outstanding > 0 && now.Sub(w.since) > w.detector.Timeout()
}
