package logdir

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/controller/accrual"
	"github.com/pawlbroker/pawl/storage/job"
)

// watchdog detects that writes to a directory's logs have stopped completing, which heartbeats
// alone would hide.
type watchdog struct {
	detector     accrual.Detector // derives the stall timeout from the gaps between results
	outstanding  int              // watched jobs without a final result
	lastActivity clock.Instant    // of the last result, or of the submission to an idle disk
}

// isWatched reports whether the watchdog tracks a job. It tracks the jobs that change logs, except recovery,
// which may take long on a healthy disk.
func isWatched(j job.Job) bool {
	_, recovery := j.(job.Recover)
	return j.Queue() == job.Logs && !recovery
}

func (w *watchdog) submitted(j job.Job, now clock.Instant) {
	if !isWatched(j) {
		return
	}
	w.outstanding++
	if w.outstanding == 1 {
		// The disk was idle until now. That time is not a gap between results; it only lets the
		// detector's longest recent gap decay.
		idleTime := w.resetTimer(now)
		w.detector.DecayPeak(idleTime)
	}
}

func (w *watchdog) done(res *job.Result, now clock.Instant) {
	// An unsynced result precedes the sync of an append, whose final result follows.
	if isWatched(res.Job) && !res.Unsynced {
		w.outstanding--
		gap := w.resetTimer(now)
		w.detector.Observe(gap)
	}
}

// resetTimer returns the time elapsed since the last activity, and sets that to now.
func (w *watchdog) resetTimer(now clock.Instant) time.Duration {
	previous := w.lastActivity
	w.lastActivity = now
	return now.Sub(previous)
}

func (w *watchdog) stalled(now clock.Instant) bool {
	return w.outstanding > 0 && now.Sub(w.lastActivity) > w.detector.Timeout()
}
