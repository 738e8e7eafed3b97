package offline

import (
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/broker/quorum/quorumrecovery"
)

func TestRecoveryPlanUnderQuorumCommit(t *testing.T) {
	topic, all := metadata.TopicID{1}, []metadata.NodeID{1, 2, 3}
	records := []metadata.Record{&metadata.AddTopic{ID: topic, Name: "t"}}
	for i, leader := range all[:2] {
		records = append(records, &metadata.Partition{Topic: topic, Index: int32(i), Replicas: all, ISR: all, Leader: leader,
			Quorum: metadata.QuorumCommit{MaxBehind: 1, Leader: leader, NextLeader: leader}})
	}
	image, _, err := metadata.Apply(metadata.Image{}, 1, records)
	if err != nil {
		t.Fatal(err)
	}
	node := &quorumrecovery.Directory{Image: image, Log: &quorum.SavedLog{Node: 1}}
	plan := newQuorumPlan("data", node, &runningNodes{})
	var text strings.Builder
	plan.describe(&text)
	const want = "any 2 of [1 2 3]  the latest records, if this node's replica was trailing"
	if plan.Complete != 1 || len(plan.Offline) != 1 || len(plan.Offline[0].CompleteOn) != 1 || !strings.Contains(text.String(), want) {
		t.Errorf("%+v\n%s", plan.Offline, &text)
	}
}
