package workload

// This file derives the limits of the waits that depend on how much the load has left behind.

import (
	"time"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/driver"
	"github.com/pawlbroker/pawl/sim/kernel"
)

// pollBacklog is poll for work that takes up to perItem for each item of a backlog. It gives up after a period in which
// the backlog has not shrunk, and after one period more than the initial backlog needs.
func (s *Set) pollBacklog(period, perItem time.Duration, backlog func() int64, pending func() string) error {
	deadline := s.Kernel.Now().Add(period + time.Duration(backlog())*perItem)
	for {
		before := backlog()
		err := s.poll(min(period, deadline.Sub(s.Kernel.Now())), driver.Pending(pending))
		if err == nil || backlog() >= before || s.Kernel.Now() >= deadline {
			return err
		}
	}
}

// throttleTap is a cluster.Tap that records when the last throttle time that a node has announced ends.
type throttleTap struct {
	cluster.NopObserver
	kernel *kernel.Kernel
	until  clock.Instant
}

func (t *throttleTap) Replied(_ *cluster.Machine, _ broker.Caller, resp wire.Response) {
	t.until = max(t.until, t.kernel.Now().Add(resp.Mute))
}

// longestThrottle returns how long a connection may still be muted because the load has exceeded the shared quota.
func (s *Set) longestThrottle() time.Duration { return max(0, s.throttles.until.Sub(s.Kernel.Now())) }
