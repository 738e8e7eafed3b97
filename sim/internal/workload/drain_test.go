package workload

import (
	"log/slog"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// failingFetches gives every fetched partition a retriable error.
type failingFetches struct{}

func (failingFetches) Stepping(*cluster.Machine, broker.Event) {}
func (failingFetches) Logged(*cluster.Machine, []slog.Attr)    {}

func (failingFetches) Replied(_ *cluster.Machine, _ broker.Caller, resp wire.Response) {
	if r, ok := resp.Body.(*wire.FetchResponse); ok {
		for _, topic := range r.Topics {
			for i, p := range topic.Partitions {
				topic.Partitions[i] = wire.FetchPartition{Partition: p.Partition, ErrorCode: kerr.NotLeaderForPartition.Code}
			}
		}
	}
}

func TestFinalReadsFailOnlyWithoutProgress(t *testing.T) {
	for _, stuck := range []bool{false, true} {
		cfg := swarm.Plain()
		cfg.Producers = 1
		s := New(cluster.New(1, cfg))
		bootWithTopics(t, s, s.Topics()...)
		s.Start(new(plan.Of(1, cfg)))
		s.RunFor(cluster.Millis(cfg.DurationMillis))
		s.pauseActors(true)
		s.RunUntil(cluster.HealLimit, s.idle)
		if stuck {
			s.Taps = append(s.Taps, failingFetches{})
		}
		if completed := s.finalReads(cluster.HealLimit); completed == stuck {
			t.Errorf("stuck %t: the final reads completed %t", stuck, completed)
		}
		if s.Ended() {
			t.Errorf("stuck %t: the run ended for another reason: %v", stuck, s.Check.First())
		}
	}
}
