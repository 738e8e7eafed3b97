package measure

import (
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
)

// quietPeriod is how long no client must have waited before a load ends early. Each makes a request within that time.
const quietPeriod = 2 * time.Second

// recovery follows the controller and the clients during a scenario's load.
type recovery struct {
	sampleAt    clock.Instant
	stoppedAt   clock.Instant // when a client was last seen in an outage
	controllers []int         // the successive controllers, by node index
}

// threshold returns the longest wait that is not an outage.
func (r *run) threshold() time.Duration { return max(AvailableWithin, r.Scenario.NetworkTime()) }

// sample must be called after every event under load. It reports whether the load can end early.
func (w *recovery) sample(r *run) (settled bool) {
	if m := r.Controller(); m != nil {
		w.controllers = slices.Compact(append(w.controllers, m.Index))
	}
	if slices.ContainsFunc(r.Machines, r.trustsOldMetadata) {
		r.Exempt.Skip("the run ended when a restored voter was trusted after pawl.recovery.wait.ms")
		r.Aborted = true
	}
	now := r.Kernel.Now()
	if now < w.sampleAt {
		return false
	}
	w.sampleAt = now.Add(sampleInterval)
	r.sampleCommits()
	if r.producer.longestWait() > r.threshold() || slices.ContainsFunc(r.applications, (*application).stopped) {
		w.stoppedAt = now
	}
	return r.load.Settle > 0 && now.Sub(w.stoppedAt) >= quietPeriod && now.Sub(r.LoadStart) >= r.events.lastChange()+r.load.Settle
}
