package demotion

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestTieredLeadershipMovesToABrokerWithTheStore(t *testing.T) {
	id, all := metadata.TopicID{1}, []metadata.NodeID{1, 2, 3}
	records := []metadata.Record{
		&metadata.AddTopic{ID: id, Name: "t", Configs: []metadata.Config{{Name: "remote.storage.enable", Value: "true"}}},
		&metadata.Partition{Topic: id, Replicas: all, ISR: all, Leader: 1},
		&metadata.ConfigureBroker{Node: metadata.ControllerStaticConfig, Name: metadata.NoStoreConfig(2)},
	}
	for _, node := range all {
		records = append(records, &metadata.RegisterBroker{Node: node, Epoch: metadata.BrokerEpoch(node)})
	}
	image, _, err := metadata.Apply(metadata.Image{}, 1, records)
	if err != nil {
		t.Fatal(err)
	}
	if moves := moveLeaders(image, nil, 1, 1); len(moves) != 1 || moves[0].(*metadata.Partition).Leader != 3 {
		t.Errorf("got %v, want a move to node 3", moves)
	}
}
