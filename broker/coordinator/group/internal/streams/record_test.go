package streams

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/task"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/topology"
	"github.com/pawlbroker/pawl/broker/metadata"
)

func TestStreamsRecordsMatchKafka(t *testing.T) {
	// The keys and values, as Kafka 4.4's generated classes serialize the same contents.
	want := []string{
		"0011000167 000000000005000000000000000702000400000001010602026b027600",
		"001300016700016d 00000269000263032f6800000009000000010270010265ffff0002026b02760000",
		"0014000167 00000000000500",
		"001500016700016d 00000202300200000000000202300200000001000100",
		"001600016700016d 0000000000040000000302020230020000000001000502000000020202300200000001000102023002000000010100050200000003010100",
		"0017000167 0000000000010202300202610102026300000000000302026b0276000002027302027200000002000001000202000001020000000000",
	}
	pairs := []keyValue{{"k", "v"}}
	described := memberMetadata{
		instance: new("i"), clientID: "c", clientHost: "/h", rebalanceTimeoutMillis: 9, topologyEpoch: 1, process: "p",
		endpoint: &kmsg.Endpoint{Host: "e", Port: 65535}, tags: pairs,
	}
	first, second := task.ID{Subtopology: "0"}, task.ID{Subtopology: "0", Partition: 1}
	assigned := task.Set{{ID: first, Epoch: 2}, {ID: second, Role: task.Standby}}
	progress := task.Progress{Epoch: 4, PreviousEpoch: 3, State: reconcile.Unrevoked, Assigned: assigned, Revoking: task.Set{{ID: second, Epoch: 3}}}
	spec := topology.Spec{Epoch: 1, Subtopologies: []topology.Subtopology{{
		SubtopologyID: "0", SourceTopics: []string{"a"}, RepartitionSinkTopics: []string{"s"},
		StateChangelogTopics:    []kmsg.TopicInfo{{Topic: "c", ReplicationFactor: 3, Configs: []kmsg.TopicInfoConfig{{Key: "k", Value: "v"}}}},
		RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "r", NumPartitions: 2}},
		CopartitionGroups:       []topology.CopartitionGroup{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}},
	}}}
	s := newShard(shard.DefaultConfig(), nil, metadata.Image{})
	g := newGroup(groupsOf(s), "g")
	g.groupEpoch, g.targetEpoch = groupEpoch{epoch: 5, topicsHash: 7, validatedTopology: 1, configs: pairs}, 5
	g.members = []*member{{id: "m", memberMetadata: described, Progress: progress}}
	g.targets["m"], g.topology = assigned.WithoutEpochs(), &topology.Topology{Spec: spec}

	var out shard.Output
	g.Write(format.StreamsEpoch, "", g.groupEpoch.encode(), &out)
	g.Write(format.StreamsMember, "m", described.encodeMetadata(), &out)
	g.Write(format.StreamsTargetEpoch, "", format.EncodeEpochValue(g.targetEpoch), &out)
	g.Write(format.StreamsTarget, "m", encodeTaskTarget(g.targets["m"]), &out)
	g.Write(format.StreamsProgress, "m", encodeTaskProgress(progress), &out)
	g.Write(format.StreamsTopology, "", encodeTopology(g.topology), &out)
	for i, r := range out.Records {
		if got := fmt.Sprintf("%x %x", r.Key, r.Value); got != want[i] {
			t.Errorf("got  %s\nwant %s", got, want[i])
		}
		if err := s.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	if groupsOf(s).ByID["g"].addToHash(0) != g.addToHash(0) {
		t.Errorf("the records replay as %+v", groupsOf(s).ByID["g"])
	}
}
