package controller

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestPlannedMoveLastsUntilItsHandoverEnds(t *testing.T) {
	var image metadata.Image
	apply := func(records ...metadata.Record) {
		t.Helper()
		var err error
		if image, _, err = metadata.Apply(image, image.Offset()+1, records); err != nil {
			t.Fatal(err)
		}
	}
	topic, replicas := metadata.TopicID{7}, []metadata.NodeID{1, 2, 3}
	apply(&metadata.AddTopic{Name: "t", ID: topic},
		&metadata.RegisterBroker{Node: 1, Epoch: 1}, &metadata.RegisterBroker{Node: 2, Epoch: 2}, &metadata.RegisterBroker{Node: 3, Epoch: 3},
		&metadata.Partition{Topic: topic, Replicas: replicas, ISR: replicas, Leader: 2, Quorum: metadata.QuorumCommit{MaxBehind: 1, Leader: 2, NextLeader: 2}})
	apply(&metadata.PlannedMove{Topic: topic, Replicas: replicas})
	advance := func(wantMoves int) {
		t.Helper()
		if result, _ := New(DefaultConfig()).AdvancePlan(image, 1); len(result.Records) > 0 {
			apply(result.Records...)
		}
		if image.PlannedMoveCount() != wantMoves {
			t.Fatalf("%d moves are left, want %d", image.PlannedMoveCount(), wantMoves)
		}
	}
	advance(1)
	advance(1)
	apply(&metadata.Partition{Topic: topic, Replicas: replicas, ISR: replicas, Leader: 1, LeaderEpoch: 1, Epoch: 2})
	advance(0)
}
