package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/cmd/pawl/pawltest"
)

func TestGroupDescribeSaysWhyAStreamsGroupIsNotReady(t *testing.T) {
	p, c := realCluster(t, pawltest.Set("group.streams.initial.rebalance.delay.ms", "0"))
	p.line("topic create lines --partitions 2")
	p.line("topic create short-log --partitions 1")
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addrs()...))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for _, test := range []struct {
		group      string
		sources    []string
		changelogs []kmsg.TopicInfo
		want       string
	}{
		{"source", []string{"rules", "lines", "clicks"}, []kmsg.TopicInfo{{Topic: "log"}}, "not ready: missing source topics: clicks, rules TOPIC"},
		// One node cannot hold three replicas, so the topic stays missing.
		{"internal", []string{"lines"}, []kmsg.TopicInfo{{Topic: "log", ReplicationFactor: 3}}, "not ready: missing internal topics: log; .* lines=2 TOPIC"},
		{"counts", []string{"lines"}, []kmsg.TopicInfo{{Topic: "short-log"}}, "not ready: all topics exist; .* lines=2, short-log=1 TOPIC"},
		{"ready", []string{"lines"}, nil, "Stable, .* lag 0 TOPIC"},
	} {
		p.refused(ExitFailure, "unknown", "group", "describe", test.group) // waits for the coordinator
		join := kmsg.StreamsGroupHeartbeatRequest{
			Group: test.group, MemberID: "m", ProcessID: new("p"), RebalanceTimeoutMillis: 60_000,
			ActiveTasks: []kmsg.TaskIDs{}, StandbyTasks: []kmsg.TaskIDs{}, WarmupTasks: []kmsg.TaskIDs{},
			Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
				{SubtopologyID: "0", SourceTopics: test.sources, StateChangelogTopics: test.changelogs},
			}},
		}
		if resp, err := join.RequestWith(t.Context(), client.SeedBrokers()[0]); err != nil || resp.ErrorCode != 0 {
			t.Fatalf("%s: heartbeat: %+v, %v", test.group, resp, err)
		}
		p.expect("group describe "+test.group, test.want)
	}
	p.expect("group describe source --json", `"reason": ?"missing source topics: clicks, rules"`)
}
