package workload

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/client/keyed"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage/record"
)

// staleStart changes the first listed offset, which is the log start, to 0.
type staleStart struct{ listed int }

func (*staleStart) Stepping(*cluster.Machine, broker.Event) {}
func (*staleStart) Logged(*cluster.Machine, []slog.Attr)    {}

func (s *staleStart) Replied(_ *cluster.Machine, _ broker.Caller, resp wire.Response) {
	if r, ok := resp.Body.(*kmsg.ListOffsetsResponse); ok {
		if s.listed++; s.listed == 1 {
			r.Topics[0].Partitions[0].Offset = 0
		}
	}
}

func TestFinalScanGivesUpOnlyIfObjectsExpireMeanwhile(t *testing.T) {
	for _, expiresMeanwhile := range []bool{true, false} {
		cfg := swarm.Plain()
		cfg.Tiering.Percent, cfg.Cleanup.CheckMillis = 1, 200
		s := New(cluster.New(1, cfg))
		topic := keyed.Topic{Name: tieredTopic}
		bootWithTopics(t, s, s.NewTopic(topic.Name, 1))
		w := &tieringWorkload{set: s, own: cleanupWorkload{set: s}}
		w.own.load = w.own.newLoad()
		w.alter(topic, uploadEverything)
		w.produce(topic)
		w.awaitSettled()
		remoteStart := func() record.Offset {
			created, _ := s.Check.Newest().Topic(topic.Name)
			return s.Check.Newest().RemoteLog(created.ID, 0).Start
		}
		s.Probe.Send(topic.AlterConfigsRequest(map[string]string{"retention.ms": "1"}), func(kmsg.Response, error) {})
		if !expiresMeanwhile {
			s.RunUntil(cluster.HealLimit, func() bool { return remoteStart() > 0 })
			w.awaitSettled()
		}
		if s.Failed() || (remoteStart() == 0) != expiresMeanwhile {
			t.Fatal(remoteStart(), s.Check.First(), s.LivenessFailure)
		}
		s.Taps = append(s.Taps, &staleStart{})
		w.own.verifyByConsuming(topic)
		if remoteStart() == 0 || s.Ended() || strings.HasPrefix(s.LivenessFailure, "Fetch keeps failing") == expiresMeanwhile {
			t.Errorf("expires meanwhile %t: start %d, got %v %s", expiresMeanwhile, remoteStart(), s.Check.First(), s.LivenessFailure)
		}
	}
}
