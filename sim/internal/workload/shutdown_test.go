package workload

import (
	"testing"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/checker/share"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/schedule"
	"github.com/pawlbroker/pawl/sim/internal/client/sequential"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// bootWithTopics boots the cluster and creates topics. It starts no clients.
func bootWithTopics(t *testing.T, s *Set, topics ...kafka.NewTopic) {
	t.Helper()
	t.Cleanup(s.Close)
	s.Boot()
	s.AwaitConvergence()
	for _, topic := range topics {
		s.command(topic.Request())
	}
	if s.AwaitConvergence(); s.Failed() {
		t.Fatal(s.Check.First(), s.LivenessFailure)
	}
}

func violatedCheck(s *Set) string {
	if v := s.Check.First(); v != nil {
		return v.Check
	}
	return ""
}

// nodeInPhase reports a given phase and image, and has lost its share state.
type nodeInPhase struct {
	cluster.Node
	phase string
	image func() metadata.Image
}

func (n nodeInPhase) Ready() (string, bool) { return n.phase, n.phase == "serving" }
func (n nodeInPhase) Image() metadata.Image { return n.image() }

func (n nodeInPhase) ShareStores(yield func(storage.LogID, record.LeaderEpoch, *broker.ShareStore)) {
	n.Node.ShareStores(func(id storage.LogID, epoch record.LeaderEpoch, _ *broker.ShareStore) {
		yield(id, epoch, new(broker.ShareStore))
	})
}

func TestShareStateIsComparedUntilANodeCloses(t *testing.T) {
	for phase, want := range map[string]string{"leaving": share.CheckReplay, "stopping": share.CheckReplay, "closing": "", "stopped": ""} {
		cfg := swarm.Plain()
		cfg.Share.Consumers = 1
		s := New(cluster.New(1, cfg))
		bootWithTopics(t, s, s.Topics()...)
		s.Start(new(plan.Of(1, cfg)))
		s.RunFor(cluster.Millis(cfg.DurationMillis))
		if s.RunUntil(cluster.HealLimit, s.Quiescent); s.Failed() {
			t.Fatal(s.Check.First(), s.LivenessFailure)
		}
		for _, o := range s.Observers {
			if o, ok := o.(*share.Observer); ok {
				o.CheckCoordinator(&cluster.Machine{Node: nodeInPhase{s.Machine(1).Node, phase, s.Check.Newest}})
			}
		}
		if violatedCheck(s) != want {
			t.Errorf("%s: got %v, want %q", phase, s.Check.First(), want)
		}
	}
}

func TestUndeleteIsCheckedUnlessANodeRespondsFromOldMetadata(t *testing.T) {
	for _, test := range []struct {
		phase string
		stale bool
		want  string
	}{
		{"leaving", true, ""},
		{"leaving", false, checkUndelete},
		{"stopping", true, checkUndelete},
	} {
		s := New(cluster.New(1, swarm.Plain()))
		bootWithTopics(t, s)
		node, before := nodeInPhase{s.Machine(1).Node, test.phase, s.Check.Newest}, s.Check.Newest()
		if test.stale {
			node.image = func() metadata.Image { return before }
		}
		s.command(new(s.NewTopic("empty", 1)).Request())
		topic, _ := s.Check.Newest().Topic("empty")

		// Only the workload sees the altered node.
		view, machine := *s.Cluster, *s.Machine(1)
		view.Machines, machine.Node = []*cluster.Machine{&machine}, node
		turns := schedule.New(s.Kernel, &plan.Plan{}).ForClient("undeleter")
		w := &trashWorkload{set: &Set{Cluster: &view}, client: sequential.New(s.Probe, turns, 0)}
		t.Cleanup(w.client.Halt)
		w.client.Go(func() { w.checkUndeleted(topic, 0, []byte("a lost record")) })
		if s.RunUntil(cluster.HealLimit, w.Idle); !w.Idle() || violatedCheck(s) != test.want {
			t.Errorf("%+v: idle %t, got %v", test, w.Idle(), s.Check.First())
		}
	}
}
