package candidate

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestALogThatSkippedUploadedRecordsLosesATie(t *testing.T) {
	p := &metadata.Partition{Topic: metadata.TopicID{1}, Replicas: []metadata.NodeID{1, 2, 3}, ELR: []metadata.NodeID{1, 2, 3}, Leader: metadata.NoNode}
	p.Quorum = metadata.QuorumCommit{MaxBehind: 1, Leader: 3, NextLeader: 3}
	image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
		&metadata.AddTopic{ID: p.Topic, Name: "t"}, p,
		&metadata.RegisterBroker{Node: 1, Epoch: 1}, &metadata.RegisterBroker{Node: 2, Epoch: 2}, &metadata.RemoteLog{Topic: p.Topic, Version: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	id := storage.LogID{Topic: p.Topic}
	var reports Reports
	reports.Put(1, 1, []Log{{ID: id, LastEpoch: record.NoEpoch, Start: 9, HighWatermark: 9, End: 9}})
	reports.Put(2, 2, []Log{{ID: id, Start: 5, HighWatermark: 9, End: 9}})
	if elections := reports.ReadyElections(image, 2, -1); len(elections) != 1 || len(elections[0].Best) != 1 || elections[0].Best[0].Node != 2 {
		t.Errorf("got %+v, want node 2 to win", elections)
	}
}
