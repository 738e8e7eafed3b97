package link

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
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

// plainCluster is a Kafka with one broker and the empty topic "t".
func plainCluster(_ int32, req kmsg.Request, resp kmsg.Response) {
	switch resp := resp.(type) {
	case *kmsg.MetadataResponse:
		resp.ClusterID, resp.Brokers = new("source"), []kmsg.MetadataResponseBroker{{NodeID: 1}}
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: new("t"), Partitions: []kmsg.MetadataResponseTopicPartition{{Leader: 1}}}}
	case *kmsg.DescribeConfigsResponse:
		asked := req.(*kmsg.DescribeConfigsRequest).Resources[0]
		resp.Resources = []kmsg.DescribeConfigsResponseResource{{ResourceType: asked.ResourceType, ResourceName: asked.ResourceName}}
	case *kmsg.ListOffsetsResponse:
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{}}}}
	}
}

// recording returns c, which also notes the API of each request in sent.
func (c scriptedCluster) recording(sent map[kmsg.Key]bool) scriptedCluster {
	return func(node int32, req kmsg.Request, resp kmsg.Response) {
		sent[kmsg.Key(req.Key())] = true
		c(node, req, resp)
	}
}

func imageOf(t *testing.T, records ...metadata.Record) metadata.Image {
	t.Helper()
	image, _, err := metadata.Apply(metadata.Image{}, 1, records)
	if err != nil {
		t.Fatal(err)
	}
	return image
}

var mirrorID = metadata.TopicID{1}

// addMirror gives the destination the mirror "t" of s's link. The records follow those that create it.
func addMirror(t *testing.T, s *syncer, records ...metadata.Record) *metadata.Topic {
	t.Helper()
	image := imageOf(t, append([]metadata.Record{
		&metadata.Link{ID: s.link.ID, Name: "l", State: metadata.LinkActive},
		&metadata.AddTopic{ID: mirrorID, Name: "t"},
		&metadata.Partition{Topic: mirrorID, Replicas: []metadata.NodeID{1}, ISR: []metadata.NodeID{1}, Leader: 1},
		&metadata.Mirror{Topic: mirrorID, Link: s.link.ID, State: metadata.MirrorActive},
	}, records...)...)
	s.image, s.env.Image, s.env.readers = image, func() metadata.Image { return image }, &readers{}
	mirror, _ := image.Topic("t")
	return mirror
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
		err := s.topics.failMirrors([]*metadata.Topic{{Name: "t", Mirror: &metadata.Mirror{}}})
		if err != nil || failed != (len(unaware) == 2) || !s.plan.Notes[0].Blocking {
			t.Errorf("brokers %v lack the topic: failed is %t, with %v and %v", unaware, failed, s.plan.Notes, err)
		}
	}
}

func TestAMissingDenialHoldsBackGrantsAndMirrors(t *testing.T) {
	var requested []kmsg.ACLPermissionType
	s := scriptedSyncer(func(_ int32, _ kmsg.Request, resp kmsg.Response) {
		resp.(*kmsg.DescribeACLsResponse).Resources = []kmsg.DescribeACLsResponseResource{{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "t", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
			ACLs: []kmsg.DescribeACLsResponseResourceACL{{PermissionType: kmsg.ACLPermissionTypeAllow}, {PermissionType: kmsg.ACLPermissionTypeDeny}},
		}}
	}, func(_ int32, req kmsg.Request, resp kmsg.Response) {
		for _, c := range req.(*kmsg.CreateACLsRequest).Creations {
			requested = append(requested, c.PermissionType)
		}
		resp.(*kmsg.CreateACLsResponse).Results = []kmsg.CreateACLsResponseResult{{ErrorCode: kerr.InvalidRequest.Code}}
	})
	s.destSettings = map[string]string{authorizerSetting: "StandardAuthorizer"}
	if err := s.access.syncACLs(); err == nil || fmt.Sprint(requested) != "[DENY]" || len(s.topics.newTopics()) > 0 {
		t.Errorf("requested the ACLs %v and the mirrors %v: %v", requested, s.topics.newTopics(), err)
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
	if err := s.preflight.inspectRecords(); err != nil || !strings.Contains(fmt.Sprint(s.plan.Notes), "topic t: has records in an old message format") || !s.plan.Notes[0].Blocking {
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
	got := s.topics.mirrorSettings("t", sourceSettings{
		own: map[string]string{
			"segment.ms": "3", "retention.bytes": "4", tieringSetting: "true", "local.retention.ms": "5", "leader.replication.throttled.replicas": "*",
			"vendor.placement": "x",
		},
		inherited: map[string]string{"retention.ms": "1", "max.message.bytes": "2", "compression.type": "lz4", "segment.bytes": "1000"},
	})
	if want := (map[string]string{"segment.ms": "3", "retention.bytes": "7", "retention.ms": "1", "compression.type": "lz4"}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	for _, text := range []string{"is tiered", "vendor.placement is not copied"} {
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
	if err := s.topics.syncMirrorSettings(mirror, map[string]string{"retention.ms": "1"}); !kclient.Retriable(err) {
		t.Errorf("got %v", err)
	}
}

func TestMirrorHasTheRetentionOfTheLeaders(t *testing.T) {
	for want, leaders := range map[string][]int32{"1000": {1}, "2000": {2}, "3000": {3, 1, 2}, "-1": {2, -1}} {
		var got string
		s := scriptedSyncer(func(node int32, _ kmsg.Request, resp kmsg.Response) {
			resp.(*kmsg.DescribeConfigsResponse).Resources = []kmsg.DescribeConfigsResponseResource{{
				ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t",
				Configs: []kmsg.DescribeConfigsResponseResourceConfig{{Name: "retention.ms", Value: new(fmt.Sprint(1000 * node)), Source: kmsg.ConfigSourceStaticBrokerConfig}},
			}}
		}, func(_ int32, req kmsg.Request, resp kmsg.Response) {
			got = *req.(*kmsg.CreateTopicsRequest).Topics[0].Configs[0].Value
			resp.(*kmsg.CreateTopicsResponse).Topics = []kmsg.CreateTopicsResponseTopic{{}}
		})
		s.source.Node, s.source.topics["t"].Leaders = 1, leaders
		if err := s.topics.syncTopics(); err != nil || got != want {
			t.Errorf("leaders %v: retention.ms is %q, want %s: %v", leaders, got, want, err)
		}
	}
}

func TestMirrorFollowsTheSizeUnlessItsFactorIsChosen(t *testing.T) {
	for chosen, want := range map[int16]int16{0: 2, 1: 1, 3: 3} {
		var created kmsg.CreateTopicsRequestTopic
		s := scriptedSyncer(plainCluster, func(_ int32, req kmsg.Request, resp kmsg.Response) {
			created = req.(*kmsg.CreateTopicsRequest).Topics[0]
			resp.(*kmsg.CreateTopicsResponse).Topics = []kmsg.CreateTopicsResponseTopic{{}}
		})
		s.image = imageOf(t, &metadata.RegisterBroker{Node: 1}, &metadata.RegisterBroker{Node: 2, Epoch: 1})
		s.spec.Replication, s.source.topics["t"].Replication = chosen, 3
		if err := s.topics.syncTopics(); err != nil {
			t.Fatal(err)
		}
		if follows := backupwire.FollowsSize.In(&created.UnknownTags); created.ReplicationFactor != want || follows != (chosen == 0) {
			t.Errorf("--replication %d: the mirror has %d replicas, and follows the size: %t", chosen, created.ReplicationFactor, follows)
		}
		if planned := (PlannedTopic{Name: "t", Partitions: 1, Replication: want}); s.plan.Topics[0] != planned {
			t.Errorf("--replication %d: the plan has %+v", chosen, s.plan.Topics[0])
		}
	}
}

func TestOnlyAnOldPawlIsRejectedAsASource(t *testing.T) {
	const kafka = 0
	for level, accepted := range map[metadata.FeatureLevel]bool{kafka: true, minSourceLevel - 1: false, minSourceLevel: true} {
		s := scriptedSyncer(func(node int32, req kmsg.Request, resp kmsg.Response) {
			plainCluster(node, req, resp)
			if resp, ok := resp.(*kmsg.ApiVersionsResponse); ok && level != kafka {
				resp.FinalizedFeatures = []kmsg.ApiVersionsResponseFinalizedFeature{{Name: metadata.FeatureName, MaxVersionLevel: int16(level)}}
			}
		}, nil)
		if err := s.source.read(0); (err == nil) != accepted {
			t.Errorf("level %d: got %v", level, err)
		}
	}
}

func TestTieredMirrorOfACompactedTopicHasARemedy(t *testing.T) {
	for _, local := range [][]string{nil, {"cleanup.policy", "retention.ms"}} { // before and after the remedy
		s := scriptedSyncer(nil, nil)
		mirror := &metadata.Topic{Name: "t", Configs: []metadata.Config{{Name: tieringSetting, Value: "true"}}, Mirror: &metadata.Mirror{Local: local}}
		err := s.topics.syncMirrorSettings(mirror, map[string]string{"cleanup.policy": "compact", "retention.ms": "1"})
		if err != nil || s.plan.Notes[0].Blocking != (local == nil) {
			t.Errorf("local settings %v: notes %v: %v", local, s.plan.Notes, err)
		}
	}
}

func TestOlderTimestampLimitIsTranslated(t *testing.T) {
	const unlimited = "9223372036854775807"
	for _, c := range []struct{ difference, ownAfter, before, wantAfter, wantBefore string }{
		{difference: unlimited, wantAfter: unlimited, wantBefore: unlimited}, // before Kafka 3.6
		{difference: "5", wantAfter: "5", wantBefore: "5"},
		{difference: "5", ownAfter: "6", before: unlimited, wantAfter: "6", wantBefore: "5"},
		{difference: "5", ownAfter: unlimited, before: "7", wantAfter: "5", wantBefore: "7"},
	} {
		s := scriptedSyncer(func(_ int32, _ kmsg.Request, resp kmsg.Response) {
			configs := slices.DeleteFunc([]kmsg.DescribeConfigsResponseResourceConfig{
				{Name: "message.timestamp.difference.max.ms", Value: &c.difference, Source: kmsg.ConfigSourceDynamicTopicConfig},
				{Name: "message.timestamp.after.max.ms", Value: &c.ownAfter, Source: kmsg.ConfigSourceDynamicTopicConfig},
				{Name: "message.timestamp.before.max.ms", Value: &c.before, Source: kmsg.ConfigSourceDefaultConfig},
			}, func(c kmsg.DescribeConfigsResponseResourceConfig) bool { return *c.Value == "" })
			resp.(*kmsg.DescribeConfigsResponse).Resources = []kmsg.DescribeConfigsResponseResource{{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t", Configs: configs}}
		}, nil)
		settings, err := s.source.settings(kmsg.ConfigResourceTypeTopic, []string{"t"})
		got := s.topics.mirrorSettings("t", settings["t"])
		want := map[string]string{"message.timestamp.after.max.ms": c.wantAfter, "message.timestamp.before.max.ms": c.wantBefore}
		if err != nil || !maps.Equal(got, want) || len(s.plan.Notes) > 0 {
			t.Errorf("%+v: got %v, with %v and %v", c, got, s.plan.Notes, err)
		}
	}
}

func TestUnselectedTopicGetsNeitherAMirrorNorACLs(t *testing.T) {
	s := scriptedSyncer(nil, nil)
	s.source.topics["private"] = &kclient.Topic{Name: "private"}
	s.selectsTopic = func(name string) bool { return name == "t" }
	if got := s.topics.newTopics(); !slices.Equal(got, []string{"t"}) {
		t.Errorf("mirrors %v", got)
	}
	if got := s.topicScope().mirrored[kmsg.ACLResourceTypeTopic]; !slices.Equal(got, []string{"t"}) {
		t.Errorf("copies the ACLs of %v", got)
	}
}

// A copied pattern that covered such an id would let the source's users fence this cluster's own producers.
func TestOwnTransactionalIDsComeFromEveryCoordinator(t *testing.T) {
	s := scriptedSyncer(nil, func(node int32, _ kmsg.Request, resp kmsg.Response) {
		resp.(*kmsg.ListTransactionsResponse).TransactionStates = []kmsg.ListTransactionsResponseTransactionState{{TransactionalID: fmt.Sprint("id", node)}}
	})
	records := []metadata.Record{&metadata.AddTopic{ID: metadata.TopicID{1}, Name: "own"}, &metadata.AddTopic{ID: metadata.TopicID{2}, Name: metadata.TransactionState}}
	for i, leader := range []metadata.NodeID{2, 1, 2} {
		replicas := []metadata.NodeID{leader}
		records = append(records, &metadata.Partition{Topic: metadata.TopicID{2}, Index: int32(i), Replicas: replicas, ISR: replicas, Leader: leader})
	}
	s.image = imageOf(t, records...)
	scope := s.topicScope()
	err := s.access.addOwnIDs(&scope, []metadata.ACL{{ResourcePattern: metadata.ResourcePattern{Resource: kmsg.ACLResourceTypeTransactionalId}}})
	if got := scope.own[kmsg.ACLResourceTypeTransactionalId]; err != nil || !slices.Equal(got, []string{"id1", "id2"}) {
		t.Errorf("the own ids are %v: %v", got, err)
	}
}

// A mirror that began after the final round would stay read-only behind a promotion.
func TestRoundForSomeTopicsAddsNoMirror(t *testing.T) {
	s := scriptedSyncer(nil, nil)
	s.only = map[string]bool{"other": true}
	if got := s.topics.newTopics(); len(got) > 0 {
		t.Errorf("mirrors %v", got)
	}
}

func TestVendorsTopicsNeedTheirExactNames(t *testing.T) {
	s := scriptedSyncer(nil, nil)
	for name, flagged := range map[string]bool{"__amazon_msk_canary": false, "__debezium-heartbeat": false, "flagged": true} {
		s.source.topics[name] = kclient.NewTopic(kmsg.MetadataResponseTopic{Topic: &name, IsInternal: flagged})
	}
	if got := s.topics.newTopics(); !slices.Equal(got, []string{"__debezium-heartbeat", "t"}) || len(s.plan.Notes) != 2 {
		t.Errorf("mirrors %v, with %v", got, s.plan.Notes)
	}
	if s.spec.Topics = []string{".*", "flagged"}; !slices.Contains(s.topics.newTopics(), "flagged") {
		t.Error("--topic flagged does not select it")
	}
}

func TestHiddenTopicIsNotTakenForADeletedOne(t *testing.T) {
	s := scriptedSyncer(func(_ int32, _ kmsg.Request, resp kmsg.Response) {
		resp.(*kmsg.MetadataResponse).Topics = []kmsg.MetadataResponseTopic{
			{Topic: new("deleted"), ErrorCode: kerr.UnknownTopicOrPartition.Code}, {Topic: new("hidden"), ErrorCode: kerr.TopicAuthorizationFailed.Code},
		}
	}, nil)
	if err := s.topics.watchHidden([]string{"deleted", "hidden"}); err != nil || len(s.plan.Notes) != 1 || s.plan.Notes[0].Subject != "topic hidden" {
		t.Errorf("notes %v: %v", s.plan.Notes, err)
	}
}

func TestDryRunNamesAnACLThatThisClusterRejects(t *testing.T) {
	for mode, blocks := range map[syncMode]bool{dryRun: false, periodicSync: true} {
		s := scriptedSyncer(func(_ int32, _ kmsg.Request, resp kmsg.Response) {
			resp.(*kmsg.DescribeACLsResponse).Resources = []kmsg.DescribeACLsResponseResource{{
				ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "t", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				ACLs: []kmsg.DescribeACLsResponseResourceACL{{Principal: "untyped", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow}},
			}}
		}, func(int32, kmsg.Request, kmsg.Response) {})
		s.mode, s.destSettings = mode, map[string]string{authorizerSetting: "StandardAuthorizer"}
		if err := s.access.syncACLs(); err != nil || !strings.Contains(fmt.Sprint(s.plan.Notes), "acl untyped") || s.plan.Notes[0].Blocking != blocks {
			t.Errorf("mode %d: notes %v: %v", mode, s.plan.Notes, err)
		}
	}
}

func TestDryRunObeysTheRate(t *testing.T) {
	fetches := 0
	s := scriptedSyncer(func(_ int32, _ kmsg.Request, resp kmsg.Response) {
		switch resp := resp.(type) {
		case *kmsg.ListOffsetsResponse:
			resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "t", Partitions: []kmsg.ListOffsetsResponseTopicPartition{{}, {Partition: 1}}}}
		case *kmsg.FetchResponse:
			fetches++
			resp.Topics = []kmsg.FetchResponseTopic{{Topic: "t", Partitions: []kmsg.FetchResponseTopicPartition{*parseLog("0:a=1")}}}
		}
	}, nil)
	s.source.topics["t"].Leaders, s.plan.Topics, s.spec.BytesPerSecond = []int32{1, 1}, []PlannedTopic{{Name: "t", Partitions: 2}}, 1
	if err := s.preflight.inspectRecords(); err != nil || fetches != 1 || !strings.Contains(fmt.Sprint(s.plan.Notes), "not every partition") {
		t.Errorf("%d fetches, notes %v: %v", fetches, s.plan.Notes, err)
	}
}

func TestPendingOffsetsAreRequestedInParts(t *testing.T) {
	const partitions = 2500
	named := map[int32]bool{}
	s := scriptedSyncer(func(_ int32, req kmsg.Request, resp kmsg.Response) {
		asked := req.(*kmsg.OffsetFetchRequest).Groups[0].Topics[0].Partitions
		if len(asked) > 1000 {
			t.Errorf("a request names %d partitions", len(asked))
		}
		for _, p := range asked {
			named[p] = true
		}
		if named[partitions-1] {
			resp.(*kmsg.OffsetFetchResponse).ErrorCode = kerr.UnstableOffsetCommit.Code
		}
	}, nil)
	s.source.topics["t"].Leaders = make([]int32, partitions)
	err := s.groups.findPendingOffsets([]*kclient.Group{{ID: "g"}}, []*metadata.Topic{{Name: "t"}})
	if err != nil || len(named) != partitions || !strings.Contains(fmt.Sprint(s.plan.Notes), pendingOffsets) {
		t.Errorf("%d partitions were named, with the notes %v: %v", len(named), s.plan.Notes, err)
	}
}

func TestOnlyGroupsBesideAnOpenTransactionAreAskedForEveryPartition(t *testing.T) {
	const open, denied = 1, 2 // of three partitions of __consumer_offsets
	var asked, want []string
	s := scriptedSyncer(func(_ int32, req kmsg.Request, resp kmsg.Response) {
		switch req := req.(type) {
		case *kmsg.OffsetFetchRequest:
			asked = append(asked, req.Group)
		case *kmsg.ListOffsetsRequest:
			partitions := []kmsg.ListOffsetsResponseTopicPartition{
				{Offset: 9}, {Partition: open, Offset: 9 - int64(req.IsolationLevel)}, {Partition: denied, ErrorCode: kerr.TopicAuthorizationFailed.Code},
			}
			resp.(*kmsg.ListOffsetsResponse).Topics = []kmsg.ListOffsetsResponseTopic{{Topic: metadata.ConsumerOffsets, Partitions: partitions}}
		}
	}, nil)
	s.source.topics[metadata.ConsumerOffsets] = &kclient.Topic{Name: metadata.ConsumerOffsets, Leaders: []int32{1, 1, 1}}
	var groups []*kclient.Group
	for _, id := range []string{"a", "b", "c", "d"} {
		groups = append(groups, &kclient.Group{ID: id})
		if metadata.GroupPartition(id, 3) != 0 {
			want = append(want, id)
		}
	}
	if err := s.groups.findPendingOffsets(groups, []*metadata.Topic{{Name: "t"}}); err != nil || !slices.Equal(asked, want) {
		t.Errorf("the groups %v were asked, want %v: %v", asked, want, err)
	}
}
