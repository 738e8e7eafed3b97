package faults

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads/chaos/relay"
)

// restartGracefully asks processes to stop in the middle of a batch, as a deployment does. It exposes a shutdown
// that commits records which it has not finished, or that does not wait for its producer. The request races with
// the work on the batch, so it is made three times: as a batch arrives, just after, and once the output has begun.
func restartGracefully(j *injection) (string, error) {
	var stopped []string
	for _, headStart := range []time.Duration{0, 20 * time.Millisecond, 300 * time.Millisecond} {
		j.delayUntil(j.isStable)
		if name := j.stopMidBatch(headStart); name != "" {
			stopped = append(stopped, name)
		}
	}
	if len(stopped) == 0 {
		return j.miss("no process fetched or produced records")
	}
	return fmt.Sprintf("asked %s to stop in the middle of a batch", strings.Join(stopped, " and then ")), nil
}

// stopMidBatch restarts a process at its next Produce, or headStart after it has fetched a batch. It describes the
// process, and returns "" if none is busy.
func (j *injection) stopMidBatch(headStart time.Duration) string {
	const (
		backlogTime = 1500 * time.Millisecond // for which fetches are held, so that the batch is large
		holdTime    = time.Second             // for which output is held after the request to stop
	)
	delivers := func(r *relay.Request) bool { return r.Delivers }
	consumes := j.hasSent(delivers)
	var p *process
	if consumes {
		p = j.aim(relay.Applied, delivers)
	} else {
		p = j.aim(relay.Received, isProduce)
	}
	if p == nil {
		return ""
	}
	if consumes {
		j.Relay.SetRule(func(r *relay.Request) relay.Action {
			return holdIf(r.Client == p.client && r.State == relay.Received && (r.Key == kmsg.Fetch || r.Key == kmsg.ShareFetch))
		})
		j.delay(backlogTime, never)
	}

	// The rule itself stops the process, since a batch may be finished before the next poll of the schedule.
	s := p.instance.current
	var asked atomic.Bool
	stop := func() {
		asked.Store(true)
		s.cancel()
	}
	hasBatch := !consumes
	j.Relay.SetRule(func(r *relay.Request) relay.Action {
		if r.Client == p.client && r.Delivers && !hasBatch {
			hasBatch = true
			time.AfterFunc(headStart, stop)
		}
		if r.Client == p.client && r.State == relay.Received && isProduce(r) && hasBatch {
			stop()
			return relay.Hold
		}
		return relay.Pass
	})
	j.delayUntil(func() bool { return asked.Load() || p.client.IsClosed() })
	j.delay(holdTime, s.returned.Load)
	j.Relay.SetRule(nil)
	name := p.client.Name
	if !asked.Load() {
		name = ""
	}
	s.cancel()
	if j.delay(GracePeriod-holdTime, s.returned.Load); !s.returned.Load() && name != "" {
		name += fmt.Sprintf(" (killed after %v)", GracePeriod)
	}
	p.instance.Crash()
	p.instance.start()
	return name
}
