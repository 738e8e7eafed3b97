package group

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// fakeGroups is a further protocol, with the group g.
type fakeGroups struct{ shard.Protocol }

func (fakeGroups) Lookup(string) shard.Group { return fakeGroup{} }

type fakeGroup struct{ shard.Group }

func (fakeGroup) Summary() shard.Summary {
	return shard.Summary{TypeName: "fake", Members: 1, Epoch: 3}
}

// stoppedGroup had consumers that subscribed to topics.
type stoppedGroup struct{ shard.SimpleGroup }

func (stoppedGroup) UsesConsumerProtocol() bool { return true }

func TestStoppedSubscribersShouldReadTheirWholeTopic(t *testing.T) {
	id, replicas := metadata.TopicID{15: 9}, []metadata.NodeID{1}
	records := []metadata.Record{&metadata.AddTopic{ID: id, Name: "orders"}}
	for i := range int32(2) {
		records = append(records, &metadata.Partition{Topic: id, Index: i, Replicas: replicas, ISR: replicas, Leader: 1})
	}
	var empty metadata.Image
	image, _, err := metadata.Apply(empty, empty.Offset()+1, records)
	if err != nil {
		t.Fatal(err)
	}
	committed := []telemetry.GroupOffset{{Topic: "orders", Partition: 1, Offset: 5}}
	want := []telemetry.GroupOffset{{Topic: "orders", Offset: -1}, committed[0]}
	if got := withUncommitted(committed, stoppedGroup{}, image); !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if got := withUncommitted(committed, shard.SimpleGroup{}, image); !slices.Equal(got, committed) {
		t.Errorf("consumers that choose their partitions have %+v", got)
	}
}

func TestGroupOfAnotherTypeIsListedAndSampled(t *testing.T) {
	s := New(DefaultConfig(), nil, metadata.Image{})
	s.core.Protocols = append(s.core.Protocols, fakeGroups{})
	s.core.IDs.Add("g")
	var list kmsg.ListGroupsResponse
	s.List(nil, []string{"fake"}, &list)
	if len(list.Groups) != 1 || list.Groups[0].Group != "g" {
		t.Errorf("listed %+v, want g", list.Groups)
	}
	var sample telemetry.Sample
	s.Sample(&sample)
	if g := sample.Groups; len(g) != 1 || g[0].Members != 1 || g[0].Epoch != 3 {
		t.Errorf("sampled %+v, want one member at epoch 3", g)
	}
}
