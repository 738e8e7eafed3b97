package decision

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestOnlyTheLastLeaderMayDoWithoutTheOtherMembers(t *testing.T) {
	for _, test := range []struct {
		elected metadata.NodeID
		minISR  string
		allowed bool
	}{{1, "1", true}, {2, "1", false}, {1, "2", false}} {
		old := &metadata.Partition{Topic: metadata.TopicID{1}, Replicas: nodes{1, 2, 3}, ELR: nodes{1, 2, 3}, Leader: metadata.NoNode}
		old.Quorum = metadata.QuorumCommit{MaxBehind: 1, Leader: 1, NextLeader: 1}
		next := &metadata.Partition{Topic: old.Topic, Replicas: old.Replicas, ISR: nodes{test.elected}, Leader: test.elected, LeaderEpoch: 1, Epoch: 1}
		image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
			&metadata.SetFeatureLevel{Level: metadata.LevelQuorumCommit},
			&metadata.RegisterBroker{Node: 1, Epoch: 0}, &metadata.RegisterBroker{Node: 2, Epoch: 1, Fenced: true}, &metadata.RegisterBroker{Node: 3, Epoch: 2, Fenced: true},
			&metadata.AddTopic{ID: old.Topic, Name: "t", Configs: []metadata.Config{{Name: "min.insync.replicas", Value: test.minISR}}}, old,
		})
		if err != nil {
			t.Fatal(err)
		}
		topic, _ := image.Topic("t")
		violated := false
		e := &entry{before: image, after: image, requests: newRequests(), violate: func(string, string, ...any) { violated = true }}
		e.mayBeCorrupt = func(metadata.NodeID) bool { return false }
		if (change{e, topic, old, next}).checkDeclaration(); violated == test.allowed {
			t.Errorf("node %d is elected with a minimum of %s: violation %t", test.elected, test.minISR, violated)
		}
	}
}

func TestOnlyALeaderWithoutADeclarationMayDeferItsHandover(t *testing.T) {
	p := &metadata.Partition{Topic: metadata.TopicID{1}, Replicas: nodes{1, 2, 3}, ISR: nodes{1, 2, 3}, Leader: 1, LeaderEpoch: 2}
	image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
		&metadata.SetFeatureLevel{Level: metadata.LevelQuorumCommit}, &metadata.AddTopic{ID: p.Topic, Name: "t"}, p,
		&metadata.RegisterBroker{Node: 1, Epoch: 0, DiskFull: true}, &metadata.RegisterBroker{Node: 2, Epoch: 1},
	})
	if err != nil {
		t.Fatal(err)
	}
	for declaredIn, want := range map[record.LeaderEpoch]metadata.NodeID{1: metadata.NoNode, 2: 2} {
		declared := *p
		declared.Quorum = metadata.QuorumCommit{MaxBehind: 1, Epoch: declaredIn, Leader: 1, NextLeader: 1}
		if got := missedQuorumLeader(image, &declared); got != want {
			t.Errorf("with a declaration of epoch %d, the missed leader is %d, want %d", declaredIn, got, want)
		}
	}
}
