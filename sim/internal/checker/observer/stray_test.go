package observer

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
)

func TestOnlyAnUnconfirmedElectionExcusesAStrayLog(t *testing.T) {
	topic, nodes := metadata.TopicID{1}, []metadata.NodeID{1}
	for name, test := range map[string]struct {
		p    metadata.Partition
		want bool
	}{
		"verified":    {metadata.Partition{}, false},
		"unconfirmed": {metadata.Partition{UnverifiedEpoch: 2}, true},
		"confirmed":   {metadata.Partition{UnverifiedEpoch: 2, UncleanEpoch: 3}, false},
	} {
		p := test.p
		p.Topic, p.Replicas, p.ISR, p.Leader, p.LeaderEpoch = topic, nodes, nodes, 1, 3
		image, _, err := metadata.Restore(metadata.Image{}, 1, []metadata.Record{
			&metadata.RegisterBroker{Node: 1}, &metadata.AddTopic{ID: topic, Name: "t"}, &p,
		})
		if got := awaitsConfirmation(image, storage.LogID{Topic: topic}); err != nil || got != test.want {
			t.Errorf("%s: got %t and %v, want %t", name, got, err, test.want)
		}
	}
}
