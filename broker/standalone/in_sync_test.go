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
		got := slices.DeleteFunc(slices.Clone(all), func(n metadata.NodeID) bool { return notInSyncReason(n, image) == "" })
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: nodes %v are not in sync, want %v", name, got, c.want)
		}
	}
}
