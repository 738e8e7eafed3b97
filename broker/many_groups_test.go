package broker_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/wire"
)

func (n *steppedNode) health() *health.Status {
	status, err := health.StatusOf(n.ask(health.NewRequest()).(*kmsg.DescribeLogDirsResponse))
	if err != nil {
		n.tb.Fatal(err)
	}
	return status
}

func TestAbandonedGroupsAreNamedAndDisplaceNoLiveGroup(t *testing.T) {
	n := newSteppedNode(t, testSliceItems,
		metadata.Config{Name: health.RulesSetting, Value: "*.for=0s,abandoned-groups.threshold=999,consumer-lag.threshold=1"},
		metadata.Config{Name: "pawl.metrics.max.groups", Value: "1"})
	n.createTopic("t", offsetsPerGroup)
	n.findCoordinator(0)
	n.askAll(produceRequest("t", 0, batchOf(5)))
	// The live group is the last by name, and its commit is the oldest.
	n.ask(commitAll("live", "t", 0))
	n.runFor(time.Second)
	n.inChunks(1000, func(i int) kmsg.Request { return commitAll(abandonedID(i), "t", 0) }, commitCode)
	n.runFor(15 * time.Second)
	n.ask(consumerJoin("live", "m", "t"))
	n.runFor(20 * time.Second)

	alerts := n.health().Alerts
	firing := func(kind health.Kind, group string) int {
		return slices.IndexFunc(alerts, func(a health.Alert) bool { return a.Kind == kind && a.Group == group && a.State == health.Firing })
	}
	if firing(health.ConsumerLag, "live") < 0 {
		t.Errorf("the live group has no lag alert: %+v", alerts)
	}
	const want = `1000 groups have no members, many with ids like "console-consumer-*"`
	if i := firing(health.AbandonedGroups, ""); i < 0 || alerts[i].Text != want {
		t.Errorf("no alert says %s: %+v", want, alerts)
	}
	if groups := n.scrape().Groups; len(groups) != 1 || groups[0].ID != "live" {
		t.Errorf("a scrape describes %+v, want the live group", groups)
	}
}

// Each stopped group has an inferred offset in every partition without a commit, and together they exceed every limit.
func TestStoppedGroupsDisplaceNoCommitFromTheLagAlert(t *testing.T) {
	n := newSteppedNode(t, 0, metadata.Config{Name: health.RulesSetting, Value: "*.for=0s,consumer-lag.threshold=1"})
	n.createTopic("wide", 400)
	n.createTopic("t", offsetsPerGroup)
	n.findCoordinator(0)
	stop := func(group, topic string) {
		n.ask(consumerJoin(group, "m", topic))
		n.ask(&kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: group, MemberID: "m", MemberEpoch: -1})
		if code := commitCode(n.ask(commitAll(group, topic, 0))); code != 0 {
			t.Fatalf("the commit of %s has failed with error %d", group, code)
		}
	}
	stop("zombie", "t") // the last by name, and the oldest
	for i := range 300 {
		stop(abandonedID(i), "wide")
	}
	n.askAll(produceRequest("t", 0, batchOf(5)))
	n.runFor(20 * time.Second)
	alerts := n.health().Alerts
	if !slices.ContainsFunc(alerts, func(a health.Alert) bool { return a.Kind == health.ConsumerLag && a.Group == "zombie" }) {
		t.Errorf("the group with a backlog has no lag alert: %+v", alerts)
	}
}

// The slices that move offsets to the trash and back take a while, and no request may notice.
func TestOffsetsAreInPlaceWhileOthersStillMove(t *testing.T) {
	const groups = 100
	n := newSteppedNode(t, 1, fewShards(metadata.Config{Name: metadata.TrashRetentionConfig, Value: "3600000"})...)
	abandonGroups(n, groups)
	n.ask(commitAll("last", "t", 7))
	offset := func(topic string) int64 {
		req := &kmsg.OffsetFetchRequest{Version: 7, Group: "last", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: []int32{0}}}}
		return n.ask(req).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0].Offset
	}
	old, _ := n.node.Image().Topic("t")
	n.ask(&kmsg.DeleteTopicsRequest{Version: 4, TopicNames: []string{"t"}})
	n.createTopic("t", offsetsPerGroup)
	n.ask(commitAll("last", "t", 9))
	trashed, _ := n.node.Image().TopicByID(old.ID)
	n.ask(undeleteRequest(trashed.Name, "u"))
	if got := offset("u"); got != 7 {
		t.Errorf("the undeleted topic has offset %d, want 7", got)
	}
	if got := offset("t"); got != 9 {
		t.Errorf("the new topic has offset %d, want 9", got)
	}
}

func TestRequestWithTooManyGroupsFailsAlone(t *testing.T) {
	n := newSteppedNode(t, 0, fewShards()...)
	n.findCoordinator(0)
	req := &kmsg.DescribeGroupsRequest{Version: 5, Groups: make([]string, coordination.MaxRequestKeys+1)}
	for _, want := range []int16{kerr.InvalidRequest.Code, 0} {
		groups := n.ask(req).(*kmsg.DescribeGroupsResponse).Groups
		if len(groups) != len(req.Groups) || groups[0].ErrorCode != want {
			t.Errorf("%d groups get %d results with error %d, want error %d", len(req.Groups), len(groups), groups[0].ErrorCode, want)
		}
		req.Groups = req.Groups[1:]
	}
}

// groupProtocol builds the heartbeats of the members of the group "g".
type groupProtocol struct {
	name string
	join func(member string, topics []string) kmsg.Request
	// result returns the member epoch of a response, and whether it assigns anything.
	result func(wire.Body) (code int16, epoch int32, assigns bool)
}

var groupProtocols = []groupProtocol{
	{
		"consumer",
		func(member string, topics []string) kmsg.Request { return consumerJoin("g", member, topics...) },
		func(b wire.Body) (int16, int32, bool) {
			r := b.(*kmsg.ConsumerGroupHeartbeatResponse)
			return r.ErrorCode, r.MemberEpoch, r.Assignment != nil && len(r.Assignment.Topics) > 0
		},
	}, {
		"share",
		func(member string, topics []string) kmsg.Request {
			return &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: "g", MemberID: member, SubscribedTopicNames: topics}
		},
		func(b wire.Body) (int16, int32, bool) {
			r := b.(*kmsg.ShareGroupHeartbeatResponse)
			return r.ErrorCode, r.MemberEpoch, r.Assignment != nil && len(r.Assignment.TopicPartitions) > 0
		},
	}, {
		"streams",
		func(member string, topics []string) kmsg.Request {
			req := streamsJoin()
			req.Group, req.MemberID, req.ProcessID, req.RebalanceTimeoutMillis, req.Topology.Subtopologies = "g", member, &member, 60_000, nil
			for _, topic := range topics {
				sub := kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{SubtopologyID: topic, SourceTopics: []string{topic}}
				req.Topology.Subtopologies = append(req.Topology.Subtopologies, sub)
			}
			return req
		},
		func(b wire.Body) (int16, int32, bool) {
			r := b.(*kmsg.StreamsGroupHeartbeatResponse)
			return r.ErrorCode, r.MemberEpoch, len(r.ActiveTasks) > 0
		},
	},
}

var largeGroupSettings = fewShards(
	metadata.Config{Name: "group.streams.initial.rebalance.delay.ms", Value: "0"},
	metadata.Config{Name: "group.share.max.size", Value: "1000"})

// joinAll lets the members in [from, to) join at once, and returns the distinct epochs that they get. A member
// that joins again gets the current assignment.
func (p groupProtocol) joinAll(n *steppedNode, from, to int, topics []string) (epochs []int32, assigned bool) {
	var requests []wire.Request
	for i := from; i < to; i++ {
		requests = append(requests, asked(p.join(fmt.Sprint("member-", i), topics)))
	}
	for _, resp := range n.askAll(requests...) {
		code, epoch, assigns := p.result(resp)
		if code != 0 {
			n.tb.Fatalf("a join failed: %+v", resp)
		}
		epochs, assigned = append(epochs, epoch), assigned || assigns
	}
	return slices.Compact(epochs), assigned
}

func TestJoinsWithinTheAssignmentIntervalShareOneAssignment(t *testing.T) {
	topics := []string{"t"}
	for _, p := range groupProtocols {
		t.Run(p.name, func(t *testing.T) {
			n := newSteppedNode(t, 0, largeGroupSettings...)
			n.createTopic("t", 10)
			n.findCoordinator(0)
			first, assigned := p.joinAll(n, 0, 1, topics)
			if p.name == "share" { // its partitions are initialized first
				n.runFor(700 * time.Millisecond)
				first, assigned = p.joinAll(n, 0, 1, topics)
			}
			if !assigned {
				t.Error("a lone member waits for its first assignment")
			}
			if epochs, _ := p.joinAll(n, 1, 5, topics); !slices.Equal(epochs, first) {
				t.Errorf("members that join within the interval get the epochs %v, want %v", epochs, first)
			}
			n.runFor(time.Second)
			if epochs, _ := p.joinAll(n, 1, 5, topics); len(epochs) != 1 || epochs[0] <= first[0] {
				t.Errorf("after the interval they get the epochs %v, want one above %v", epochs, first)
			}

			setting := p.name + ".assignment.interval.ms"
			n.setConfig(kmsg.ConfigResourceTypeBroker, "", "group."+setting, "0")
			if epochs, _ := p.joinAll(n, 5, 8, topics); len(epochs) != 3 {
				t.Errorf("with a default interval of 0, three joins get the epochs %v", epochs)
			}
			n.setConfig(kmsg.ConfigResourceTypeGroupConfig, "g", setting, "5000")
			n.runFor(2 * time.Second)
			if epochs, _ := p.joinAll(n, 8, 11, topics); len(epochs) != 1 {
				t.Errorf("within the group's own interval, three joins get the epochs %v", epochs)
			}
		})
	}
}

// BenchmarkLargestStepOfAJoin prints the CPU time of 1,000 members that join a group of 50 topics with 100 partitions. An
// assignment costs in proportion to its group, so this is no stateKind.
func BenchmarkLargestStepOfAJoin(b *testing.B) {
	const members = 1000
	for _, p := range append(groupProtocols, groupProtocol{name: "classic"}) {
		b.Run(p.name, func(b *testing.B) {
			for b.Loop() {
				n := newSteppedNode(b, 0, largeGroupSettings...)
				var topics []string
				for i := range 50 {
					topics = append(topics, fmt.Sprint("topic-", i))
					n.createTopic(topics[i], 100)
				}
				n.findCoordinator(0)
				cost := n.measure(func() {
					if p.join == nil {
						joinClassicGroup(n, members, topics)
						return
					}
					for range 3 {
						p.joinAll(n, 0, members, topics)
						n.runFor(time.Second)
					}
					n.runFor(time.Minute) // the sessions expire
				})
				fmt.Printf("%s: largest step %v, all steps %v\n", p.name, cost.cpu, cost.totalCPU)
			}
		})
	}
}

func joinClassicGroup(n *steppedNode, members int, topics []string) {
	subscription := (&kmsg.ConsumerMemberMetadata{Topics: topics}).AppendTo(nil)
	join := &kmsg.JoinGroupRequest{
		Version: 3, Group: "g", ProtocolType: "consumer", SessionTimeoutMillis: 45_000, RebalanceTimeoutMillis: 60_000,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription}},
	}
	var syncs []wire.Request
	for _, resp := range n.askAll(slices.Repeat([]wire.Request{asked(join)}, members)...) {
		joined := resp.(*kmsg.JoinGroupResponse)
		sync := &kmsg.SyncGroupRequest{Version: 3, Group: "g", MemberID: joined.MemberID, Generation: joined.Generation}
		for _, m := range joined.Members {
			sync.GroupAssignment = append(sync.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: make([]byte, 100)})
		}
		syncs = append(syncs, asked(sync))
	}
	for _, resp := range n.askAll(syncs...) {
		if code := resp.(*kmsg.SyncGroupResponse).ErrorCode; code != 0 {
			n.tb.Fatalf("SyncGroup: error %d", code)
		}
	}
	n.runFor(time.Minute)
}

func TestScrapePrefersTheGroupThatCommittedLast(t *testing.T) {
	n := newSteppedNode(t, 1, fewShards(metadata.Config{Name: "pawl.metrics.max.groups", Value: "1"})...)
	abandonGroups(n, 10)
	n.runFor(11 * time.Minute)
	n.ask(commitAll("without-members", "t", 0))
	if groups := n.scrape().Groups; len(groups) != 1 || groups[0].ID != "without-members" {
		t.Errorf("a scrape describes %+v, want the group that still commits", groups)
	}
}

func TestEverySliceOfAListIsFiltered(t *testing.T) {
	n := newSteppedNode(t, 3, fewShards(
		metadata.Config{Name: "authorizer.class.name", Value: "org.apache.kafka.metadata.authorizer.StandardAuthorizer"},
		metadata.Config{Name: "super.users", Value: "User:ANONYMOUS"})...)
	abandonGroups(n, 20)
	n.ask(&kmsg.CreateACLsRequest{Version: 1, Creations: []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeGroup, ResourceName: abandonedID(7), ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:alice", Host: "*", Operation: kmsg.ACLOperationDescribe, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}})
	list := wire.Request{Body: &kmsg.ListGroupsRequest{}, Peer: wire.NoPeer}
	list.Principal = "User:alice"
	if groups := n.askAll(list)[0].(*kmsg.ListGroupsResponse).Groups; len(groups) != 1 || groups[0].Group != abandonedID(7) {
		t.Errorf("alice sees %+v, want only %s", groups, abandonedID(7))
	}
}
