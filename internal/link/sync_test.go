package link

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/kclient"
	"github.com/pawlbroker/pawl/internal/link/linkwire"
)

// scriptedCluster fills in the response to each request.
type scriptedCluster func(node int32, req kmsg.Request, resp kmsg.Response)

func (c scriptedCluster) Request(node int32, req kmsg.Request) (kmsg.Response, error) {
	resp := req.ResponseKind()
	c(node, req, resp)
	return resp, nil
}

func scriptedSyncer(source, dest scriptedCluster) *syncer {
	env := Env{Runtime: kclient.Immediate{}}
	s := newSyncer(env, &metadata.Link{ID: 1}, Spec{}, &syncMemory{}, &kclient.Client{Runtime: env, Transport: source}, &kclient.Client{Runtime: env, Transport: dest})
	s.source.brokers = []int32{1, 2}
	s.source.topics = map[string]*kclient.Topic{"t": {Name: "t", Leaders: []int32{1}}}
	return s
}

func TestOneStaleBrokerDoesNotFailAMirror(t *testing.T) {
	for _, unaware := range [][]int32{{1}, {2}, {1, 2}} {
		failed := false
		s := scriptedSyncer(func(node int32, _ kmsg.Request, resp kmsg.Response) {
			topic := kmsg.MetadataResponseTopic{Topic: new("t")}
			if slices.Contains(unaware, node) {
				topic.ErrorCode = kerr.UnknownTopicOrPartition.Code
			}
			resp.(*kmsg.MetadataResponse).Topics = []kmsg.MetadataResponseTopic{topic}
		}, func(_ int32, req kmsg.Request, resp kmsg.Response) {
			failed = true
			*resp.(*kmsg.AlterPartitionAssignmentsResponse) = *linkwire.Changed{}.Response(req).(*kmsg.AlterPartitionAssignmentsResponse)
		})
		err := s.failMirrors([]*metadata.Topic{{Name: "t", Mirror: &metadata.Mirror{}}})
		if err != nil || failed != (len(unaware) == 2) || !s.plan.Notes[0].Blocking {
			t.Errorf("brokers %v lack the topic: failed is %t, with %v and %v", unaware, failed, s.plan.Notes, err)
		}
	}
}

func TestAMissingDenialHoldsBackGrantsAndMirrors(t *testing.T) {
	var requested []kmsg.ACLPermissionType
	s := scriptedSyncer(func(_ int32, _ kmsg.Request, resp kmsg.Response) {
		resp.(*kmsg.DescribeACLsResponse).Resources = []kmsg.DescribeACLsResponseResource{{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "t",
			ACLs: []kmsg.DescribeACLsResponseResourceACL{{PermissionType: kmsg.ACLPermissionTypeAllow}, {PermissionType: kmsg.ACLPermissionTypeDeny}},
		}}
	}, func(_ int32, req kmsg.Request, resp kmsg.Response) {
		for _, c := range req.(*kmsg.CreateACLsRequest).Creations {
			requested = append(requested, c.PermissionType)
		}
		resp.(*kmsg.CreateACLsResponse).Results = []kmsg.CreateACLsResponseResult{{ErrorCode: kerr.InvalidRequest.Code}}
	})
	s.destSettings = map[string]string{authorizerSetting: "StandardAuthorizer"}
	if err := s.syncACLs(); err == nil || fmt.Sprint(requested) != "[DENY]" || len(s.newTopics()) > 0 {
		t.Errorf("requested the ACLs %v and the mirrors %v: %v", requested, s.newTopics(), err)
	}
}

func TestDryRunFindsAnOldMessageFormat(t *testing.T) {
	message := kmsg.MessageV1{MessageSize: 23, Magic: 1, Value: []byte("v")}
	s := scriptedSyncer(func(_ int32, _ kmsg.Request, resp kmsg.Response) {
		switch resp := resp.(type) {
		case *kmsg.ListOffsetsResponse:
			resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{}}}}
		case *kmsg.FetchResponse:
			resp.Topics = []kmsg.FetchResponseTopic{{Topic: "t", Partitions: []kmsg.FetchResponseTopicPartition{{RecordBatches: message.AppendTo(nil)}}}}
		}
	}, nil)
	s.plan.Topics = []PlannedTopic{{Name: "t", Partitions: 1}}
	if err := s.inspectRecords(); err != nil || !strings.Contains(fmt.Sprint(s.plan.Notes), "topic t: has records in an old message format") || !s.plan.Notes[0].Blocking {
		t.Errorf("notes %v: %v", s.plan.Notes, err)
	}
}

func TestBarrierOnlyReadsKafka(t *testing.T) {
	var sent []string
	s := scriptedSyncer(func(_ int32, req kmsg.Request, _ kmsg.Response) { sent = append(sent, kmsg.NameForKey(req.Key())) }, nil)
	if err := s.source.barrier(); err != nil || !slices.Equal(sent, []string{"ListPartitionReassignments"}) {
		t.Errorf("sent %v: %v", sent, err)
	}
}

func TestMirrorSettings(t *testing.T) {
	s := scriptedSyncer(nil, nil)
	s.spec.Settings = map[string]string{"retention.bytes": "7"}
	s.destSettings = map[string]string{"log.retention.ms": "1", "message.max.bytes": "2", "compression.type": "producer"}
	got := s.mirrorSettings("t", sourceSettings{
		own: map[string]string{
			"segment.ms": "3", "retention.bytes": "4", tieringSetting: "true", "local.retention.ms": "5", "leader.replication.throttled.replicas": "*",
			"vendor.placement": "x", "message.timestamp.difference.max.ms": "6",
		},
		inherited: map[string]string{"retention.ms": "1", "max.message.bytes": "2", "compression.type": "lz4", "segment.bytes": "1000"},
	})
	if want := (map[string]string{"segment.ms": "3", "retention.bytes": "7", "retention.ms": "1", "compression.type": "lz4"}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	for _, text := range []string{"is tiered", "vendor.placement is not copied", "message.timestamp.difference.max.ms"} {
		if !strings.Contains(fmt.Sprint(s.plan.Notes), text) {
			t.Errorf("the notes lack %q: %v", text, s.plan.Notes)
		}
	}
}

func TestMirrorDoesNotGetTheSettingsOfARecreatedTopic(t *testing.T) {
	s := scriptedSyncer(func(_ int32, _ kmsg.Request, resp kmsg.Response) {
		resp.(*kmsg.MetadataResponse).Topics = []kmsg.MetadataResponseTopic{{Topic: new("t"), TopicID: [16]byte{2}}}
	}, func(_ int32, req kmsg.Request, _ kmsg.Response) { t.Errorf("sent %+v", req) })
	mirror := &metadata.Topic{Name: "t", Mirror: &metadata.Mirror{Source: metadata.TopicID{1}}}
	if err := s.syncMirrorSettings(mirror, map[string]string{"retention.ms": "1"}); !kclient.Retriable(err) {
		t.Errorf("got %v", err)
	}
}
