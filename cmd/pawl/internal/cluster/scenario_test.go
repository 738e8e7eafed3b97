package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

func TestScenarioSelectsTopics(t *testing.T) {
	p := fake(t)
	if err := p.fake.CreateTopic("wide", scenariofile.MaxPartitions, nil); err != nil {
		t.Fatal(err)
	}
	code, out, warnings := p.run("scenario")
	if _, err := scenariofile.ParseLayout([]byte(out)); code != cli.ExitOK || err != nil || !strings.Contains(warnings, "select some with --topic") {
		t.Fatalf("exit %d, %v: %s", code, err, warnings)
	}
	p.refused(1, "topic absent", "scenario", "--topic", "absent")
	code, out, warnings = p.run("scenario", "--topic", "orders")
	s, err := scenariofile.Parse([]byte(out))
	if code != cli.ExitOK || err != nil || len(s.Nodes) != 5 || s.Partitions() != 4 || !strings.Contains(warnings, "the voters are a guess") {
		t.Fatalf("exit %d, %v:\n%s%s", code, err, out, warnings)
	}
}

func TestScenarioHasTheInternalTopics(t *testing.T) {
	p := fake(t)
	settings := map[string]string{scenariofile.MinISR: "2"}
	if err := p.fake.CreateTopic(metadata.ConsumerOffsets, scenariofile.MaxPartitions+1, settings); err != nil {
		t.Fatal(err)
	}
	export := func(args ...string) (*scenariofile.Scenario, string) {
		_, out, warnings := p.run(args...)
		s, err := scenariofile.Parse([]byte(out))
		if err != nil {
			t.Fatalf("%v: %s", err, warnings)
		}
		return s, warnings
	}
	for _, args := range [][]string{{"scenario"}, {"scenario", "--topic", "orders"}} {
		if s, _ := export(args...); len(s.Internal) != 1 || s.TopicConfig(s.Internal[0]).MinISR != 2 {
			t.Errorf("%v: got %v", args, s.Internal)
		}
	}

	p.fake.ControlKey(int16(kmsg.DescribeConfigs), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.DescribeConfigsResponse)
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceName: metadata.ConsumerOffsets, ErrorCode: kerr.TopicAuthorizationFailed.Code}}
		return resp, nil, true
	})
	if s, warnings := export("scenario"); s.Internal != nil || !strings.Contains(warnings, "__consumer_offsets is left out") {
		t.Errorf("without access to its settings: got %v and %q", s.Internal, warnings)
	}
}

func TestScenarioWarnsOfHiddenTopics(t *testing.T) {
	p := fake(t)
	p.fake.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		resp := req.ResponseKind().(*kmsg.MetadataResponse)
		for _, topic := range req.(*kmsg.MetadataRequest).Topics {
			resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{Topic: topic.Topic, ErrorCode: kerr.TopicAuthorizationFailed.Code})
		}
		return resp, nil, len(resp.Topics) > 0
	})
	if _, _, warnings := p.run("scenario"); !strings.Contains(warnings, "ACLs hide it") {
		t.Errorf("got %q", warnings)
	}
}

func TestScenarioKeepsUnlistedNodes(t *testing.T) {
	l := layout{zones: map[string][]int32{}, replicas: map[string][][]int32{"null": {{2, 0}}}}
	if err := l.placeNodes([]broker{{id: 0, rack: "eu: #1"}}, &quorum{voters: []quorumMember{{id: 3000}}}); err != nil {
		t.Fatal(err)
	}
	s, err := scenariofile.Parse([]byte(l.scenario()))
	if err != nil {
		t.Fatal(err)
	}
	const want = "[{3000 node-3000 true} {0 eu: #1 false} {2 node-2 false}] [2 0]"
	if got := fmt.Sprint(s.Nodes, s.IDs(s.Topics[0].Replicas[0])); got != want || !strings.Contains(l.scenario(), "[2, 3000] report no rack") {
		t.Errorf("got %s from:\n%s", got, l.scenario())
	}
}
