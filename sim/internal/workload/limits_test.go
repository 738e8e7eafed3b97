package workload

import (
	"testing"
	"time"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func TestPollBacklogHasAnOverallLimit(t *testing.T) {
	const items, period, allowedPerItem = 100, 10 * time.Second, time.Second
	for perItem, want := range map[time.Duration]time.Duration{
		allowedPerItem:     items * allowedPerItem,
		3 * allowedPerItem: items*allowedPerItem + period,
		time.Hour:          period,
	} {
		s := &Set{Cluster: cluster.New(1, swarm.Plain())}
		backlog := func() int64 { return items - int64(s.Kernel.Now().Sub(0)/perItem) }
		err := s.pollBacklog(period, allowedPerItem, backlog, func() string {
			if backlog() > 0 {
				return "pending"
			}
			return ""
		})
		if waited := s.Kernel.Now().Sub(0).Truncate(time.Second); waited != want || (err == nil) != (perItem == allowedPerItem) {
			t.Errorf("at %v for each item: %v after %v, want %v", perItem, err, waited, want)
		}
	}
}
