package metrics

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestImbalanceCountsPartitionsWithAnotherLeaderOrNone(t *testing.T) {
	start(t).expect(map[string]float64{"kafka_controller_kafkacontroller_preferredreplicaimbalancecount": 0})
	id, replicas := metadata.TopicID{15: 9}, []metadata.NodeID{1, 2}
	records := []metadata.Record{
		&metadata.RegisterBroker{Node: 1, Epoch: 1, Host: "h", Port: 1}, &metadata.RegisterBroker{Node: 2, Epoch: 2, Host: "h", Port: 2},
		&metadata.AddTopic{ID: id, Name: "t"},
	}
	for i, leader := range []metadata.NodeID{1, 2, metadata.NoNode} {
		records = append(records, &metadata.Partition{Topic: id, Index: int32(i), Replicas: replicas, ISR: replicas, Leader: leader})
	}
	image, _, err := metadata.Apply(metadata.Image{}, 1, records)
	if err != nil {
		t.Fatal(err)
	}
	if got := countImbalanced(image); got != 2 {
		t.Errorf("got %d, want 2", got)
	}
}
