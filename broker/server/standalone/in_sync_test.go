package standalone

import (
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestNodesThatAreNotInSync(t *testing.T) {
	type nodes = []metadata.NodeID
	all := nodes{1, 2, 3}
	for name, c := range map[string]struct {
		minISR     string
		partitions []metadata.Partition
		want       nodes
	}{
		"all in sync":            {"2", []metadata.Partition{{ISR: all, Leader: 1}}, nil},
		"no replica to spare":    {"2", []metadata.Partition{{ISR: nodes{2, 3}, Leader: 2}}, nodes{1}},
		"a replica to spare":     {"1", []metadata.Partition{{ISR: nodes{2, 3}, Leader: 2}}, nil},
		"only the leader":        {"1", []metadata.Partition{{ISR: nodes{2}, Leader: 2}}, nodes{1, 3}},
		"no leader":              {"2", []metadata.Partition{{Leader: metadata.NoNode}}, nil},
		"a replica being added":  {"2", []metadata.Partition{{ISR: nodes{2, 3}, Leader: 2, Adding: nodes{1}}}, nil},
		"each behind on another": {"2", []metadata.Partition{{ISR: nodes{1}, Leader: 1}, {ISR: nodes{2}, Leader: 2}}, nodes{2, 3}},
	} {
		id := metadata.TopicID{1}
		records := []metadata.Record{&metadata.AddTopic{ID: id, Name: "t", Configs: []metadata.Config{{Name: "min.insync.replicas", Value: c.minISR}}}}
		for _, n := range all {
			records = append(records, &metadata.RegisterBroker{Node: n, Epoch: metadata.BrokerEpoch(n)})
		}
		for i, p := range c.partitions {
			p.Topic, p.Index, p.Replicas = id, int32(i), all
			records = append(records, &p)
		}
		image, _, err := metadata.Apply(metadata.Image{}, 1, records)
		if err != nil {
			t.Fatal(name, err)
		}
		got := slices.DeleteFunc(slices.Clone(all), func(n metadata.NodeID) bool { return notInSyncReason(n, image, nil) == "" })
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: nodes %v are not in sync, want %v", name, got, c.want)
		}
	}
}

func TestRestartUnderQuorumCommit(t *testing.T) {
	type nodes = []metadata.NodeID
	all := nodes{1, 2, 3}
	declared := metadata.QuorumCommit{MaxBehind: 1, Leader: 1, NextLeader: 1}
	handover := metadata.QuorumCommit{MaxBehind: 1, Leader: 1, NextLeader: 2}
	for name, c := range map[string]struct {
		partition                   metadata.Partition
		trailing, unsafe, notInSync nodes
	}{
		"all keep up":          {metadata.Partition{ISR: all, Leader: 1, Quorum: declared}, nil, nil, nil},
		"one trails":           {metadata.Partition{ISR: all, Leader: 1, Quorum: declared}, nodes{3}, nodes{1, 2}, nodes{3}},
		"the leader elsewhere": {metadata.Partition{ISR: all, Leader: 1, Quorum: declared}, nodes{1}, nil, nil},
		"with ISR commit":      {metadata.Partition{ISR: all, Leader: 1}, nodes{3}, nil, nil},
		"a new leader":         {metadata.Partition{ISR: all, Leader: 1, LeaderEpoch: 1, Quorum: declared}, nil, all, nodes{2, 3}},
		"a handover":           {metadata.Partition{ISR: all, Leader: 1, Quorum: handover}, nil, all, nodes{2, 3}},
		"a comparison":         {metadata.Partition{ELR: all, Restarted: nodes{1}, Leader: metadata.NoNode, Quorum: declared}, nil, nodes{2, 3}, nil},
	} {
		p := c.partition
		p.Topic, p.Replicas = metadata.TopicID{1}, all
		records := []metadata.Record{
			&metadata.AddTopic{ID: p.Topic, Name: "t", Configs: []metadata.Config{{Name: "min.insync.replicas", Value: "2"}}},
		}
		for _, n := range all {
			records = append(records, &metadata.RegisterBroker{Node: n, Epoch: metadata.BrokerEpoch(n)})
		}
		image, _, err := metadata.Apply(metadata.Image{}, 1, append(records, &p))
		if err != nil {
			t.Fatal(name, err)
		}
		var unsafe, notInSync nodes
		for _, n := range all {
			if reasons, _ := restartEffects(n, Status{Ready: true, Leased: true}, image, nil, c.trailing); len(reasons) > 0 {
				unsafe = append(unsafe, n)
			}
			if notInSyncReason(n, image, c.trailing) != "" {
				notInSync = append(notInSync, n)
			}
		}
		if !slices.Equal(unsafe, c.unsafe) || !slices.Equal(notInSync, c.notInSync) {
			t.Errorf("%s: %v are unsafe to restart and %v not in sync, want %v and %v", name, unsafe, notInSync, c.unsafe, c.notInSync)
		}
	}
}
