package observer

import (
	"cmp"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/checker/replication"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/swarm"
)

func TestDemotedNodeDisplacesOnlyALeaderThatLacksTheStore(t *testing.T) {
	const displaces = "a demoted node displaces no leader"
	topic, both := metadata.TopicID{1}, []metadata.NodeID{1, 2}
	for _, test := range []struct {
		tiered       string
		withoutStore metadata.NodeID
		want         string
	}{{"true", 1, ""}, {"true", 2, displaces}, {"false", 1, displaces}} {
		before, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
			&metadata.RegisterBroker{Node: 1, Epoch: 1},
			&metadata.RegisterBroker{Node: 2, Epoch: 2},
			&metadata.AddTopic{ID: topic, Name: "t", Configs: []metadata.Config{{Name: "remote.storage.enable", Value: test.tiered}}},
			&metadata.Partition{Topic: topic, Replicas: both, ISR: both, Leader: 1},
			&metadata.ConfigureBroker{Node: metadata.ControllerStaticConfig, Name: metadata.NoStoreConfig(test.withoutStore)},
		})
		elected := &metadata.Partition{Topic: topic, Replicas: both, ISR: both, Leader: 2, LeaderEpoch: 1, Epoch: 1}
		after, _, electionErr := metadata.Apply(before, 2, []metadata.Record{elected})
		if err := cmp.Or(err, electionErr); err != nil {
			t.Fatal(err)
		}
		c := cluster.New(1, swarm.Config{Nodes: 2, NetMicros: 100})
		newDemotionChecker(base{Cluster: c}).checkDecision(before, after, 2)
		if got := cmp.Or(c.Check.First(), &replication.Violation{}).Check; got != test.want {
			t.Errorf("%+v violates %q", test, got)
		}
	}
}
