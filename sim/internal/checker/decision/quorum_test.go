package decision

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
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

// violates reports whether a rule rejects a change in a cluster of three working brokers. The entry changes the brokers given.
func violates(t *testing.T, rule func(change), old, next metadata.Partition, brokers ...metadata.NodeID) (violated bool) {
	image, _, err := metadata.Apply(metadata.Image{}, 1, []metadata.Record{
		&metadata.RegisterBroker{Node: 1, Epoch: 0}, &metadata.RegisterBroker{Node: 2, Epoch: 1}, &metadata.RegisterBroker{Node: 3, Epoch: 2},
	})
	if err != nil {
		t.Fatal(err)
	}
	e := &entry{before: image, after: image, delta: metadata.Delta{Brokers: brokers}, requests: newRequests()}
	e.mayBeCorrupt = func(metadata.NodeID) bool { return false }
	e.violate = func(string, string, ...any) { violated = true }
	rule(change{e, &metadata.Topic{}, &old, &next})
	return violated
}

func TestOnlyAQuorumFailoverMovesWorkingFollowersOutOfTheISRAndBack(t *testing.T) {
	state := func(maxBehind int, leader metadata.NodeID, isr, elr nodes) (p metadata.Partition) {
		p.Replicas, p.Leader, p.ISR, p.ELR = nodes{1, 2, 3}, leader, isr, elr
		if maxBehind > 0 {
			p.Quorum.MaxBehind = 1
		}
		return p
	}
	const none = metadata.NoNode
	for name, test := range map[string]struct {
		old, next metadata.Partition
		allowed   bool
	}{
		"followers leave":              {state(1, none, nodes{2, 3}, nodes{1}), state(1, none, nil, nodes{1, 2, 3}), true},
		"they leave under ISR commit":  {state(0, none, nodes{2, 3}, nodes{1}), state(0, none, nil, nodes{1, 2, 3}), false},
		"one leaves beside its leader": {state(1, 1, nodes{1, 2, 3}, nil), state(1, 1, nodes{1, 2}, nil), false},
		"a working leader leaves":      {state(1, 1, nodes{1, 2, 3}, nil), state(1, none, nil, nodes{1, 2, 3}), false},
		"members return":               {state(1, none, nil, nodes{2, 3}), state(1, 2, nodes{2, 3}, nil), true},
		"they return under ISR commit": {state(0, none, nil, nodes{2, 3}), state(0, 2, nodes{2, 3}, nil), false},
		"another replica joins them":   {state(1, none, nil, nodes{2, 3}), state(1, 2, nodes{1, 2, 3}, nil), false},
	} {
		if violates(t, change.checkISR, test.old, test.next, 1) == test.allowed {
			t.Errorf("%s: violation %t", name, test.allowed)
		}
	}
}
