package suites

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// This suite covers the membership and the offsets of share groups (KIP-932). Each run (a sequence) sends the same
// random requests to Kafka and pawl and compares the responses, so assignments must be predictable. The group
// therefore has either one member, or several members and one partition. Its start offsets are also set by reset
// before a member subscribes, and again after each deletion. The coordinator would otherwise initialize the topics in
// the background, and assign them at an unpredictable time.

func init() {
	register(d.Suite{Name: "share-groups", Weight: 4, Run: runShareGroup, Rules: shareGroupRules})
}

// situationMissingTopic is the label that sendHeartbeat gives to such heartbeats, so that a rule can match them.
const situationMissingTopic = "a share consumer adds a missing topic to its subscription, or drops it"

// shareGroupRules are the known differences from Kafka. docs/reference/compatibility.md explains each under its name.
var shareGroupRules = []d.Rule{
	{Name: "share-missing-topic", Field: "ShareGroupHeartbeat.MemberEpoch",
		When: inSituation(situationMissingTopic), Diverges: true, Rare: true},
	{Name: "private-tags", Field: "ShareGroupDescribe.Groups.UnknownTags", Kafka: "tags[]", Pawl: "tags[20848]"},
	{Name: "share-assignment-epoch", Field: "ShareGroupDescribe.Groups.AssignmentEpoch", When: isLowerInKafka},
}

// isLowerInKafka matches a number that is known to both brokers, and is higher in pawl.
func isLowerInKafka(diff d.Difference) bool {
	kafka, _ := strconv.Atoi(diff.Kafka)
	pawl, _ := strconv.Atoi(diff.Pawl)
	return kafka >= 0 && kafka < pawl
}

// shareGroup sends the administrative requests of a share group.
type shareGroup struct {
	*groupClient
}

// newShareGroup creates a share group at offset 0 of new topics. Each config is a group setting as key=value.
func newShareGroup(s *d.Sequence, topics []string, configs ...string) shareGroup {
	g := shareGroup{&groupClient{Sequence: s, group: s.Name("share")}}
	s.Cleanup(func() { s.SendUncompared(&kmsg.DeleteGroupsRequest{Groups: []string{g.group, s.Name("other")}}) })
	for _, name := range topics {
		g.topics = append(g.topics, createLog(s, name, 1))
	}
	if len(configs) > 0 {
		g.configure(configs)
	}
	g.reset(0)
	return g
}

// configure applies group settings, given as key=value, until the sequence ends.
func (g shareGroup) configure(configs []string) {
	resource := configResource{ResourceType: configGroup, ResourceName: g.group}
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		resource.Configs = append(resource.Configs, configChange{Name: key, Value: &value})
	}
	g.Send(&kmsg.IncrementalAlterConfigsRequest{Resources: []configResource{resource}})
	g.Cleanup(g.deleteConfigs)
}

// reset sets the start offset in every topic.
func (g shareGroup) reset(offset int64) {
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: g.group}
	for _, t := range g.topics {
		req.Topics = append(req.Topics, kmsg.AlterShareGroupOffsetsRequestTopic{
			Topic: t.Name, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: offset}},
		})
	}
	g.Send(req)
}

// shareMember is one member of a share group. An epoch of 0 or less means that its next heartbeat joins.
type shareMember struct {
	id     string
	epoch  int32
	topics []string
	// hasMissingTopic is set while the coordinator has a subscription of the member with a missing topic.
	hasMissingTopic bool
}

// runShareGroup sends 100 random requests for a group of one to three members.
func runShareGroup(s *d.Sequence) {
	size, topics := 1, []string{"a", "b"}
	if s.Chance(60) {
		size, topics = 2+s.IntN(2), topics[:1]
	}
	g := newShareGroup(s, topics)
	var members []*shareMember
	for i := range size {
		members = append(members, &shareMember{id: fmt.Sprint("member-", i), topics: g.randomSubscription()})
	}
	s.Cleanup(func() {
		for _, m := range members {
			s.SendUncompared(&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: g.group, MemberID: m.id, MemberEpoch: leaveEpoch})
		}
	})
	for range 100 {
		m := d.Pick(s, members...)
		switch roll := s.IntN(100); {
		case roll < 25:
			g.sendHeartbeat(m, g.heartbeatRequest(m))
		case roll < 35:
			g.sendUnusualHeartbeat(m)
		case roll < 47:
			g.sendHeartbeat(m, &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: g.group, MemberID: m.id, MemberEpoch: leaveEpoch})
		case roll < 59:
			g.Send(&kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: g.randomGroupIDs(), IncludeAuthorizedOperations: s.Chance(30)})
		case roll < 71:
			g.describeStartOffsets()
		case roll < 80:
			g.alterStartOffsets()
		case roll < 85:
			g.deleteStartOffsets()
		case roll < 88:
			g.Send(&kmsg.DeleteGroupsRequest{Version: s.Version(kmsg.DeleteGroups, 0), Groups: []string{g.randomGroupID()}})
			g.reset(0)
		default: // the APIs of the other types of group
			send := d.Pick(s, g.describe, g.describeConsumer, g.list, func() { g.fetchOffsets(nonMember) })
			send()
		}
	}
}

func (g shareGroup) randomSubscription() []string {
	if len(g.topics) == 1 {
		return []string{g.topics[0].Name}
	}
	a, b := g.topics[0].Name, g.topics[1].Name
	return d.Mostly(g.Sequence, d.Pick(g.Sequence, []string{a}, []string{b}, []string{a, b}), []string{b, a, b}, []string{a, g.Name("missing")})
}

// heartbeatRequest returns a valid heartbeat. It sometimes changes m's subscription.
func (g shareGroup) heartbeatRequest(m *shareMember) *kmsg.ShareGroupHeartbeatRequest {
	req := d.New[kmsg.ShareGroupHeartbeatRequest](g.Sequence)
	req.GroupID = g.group
	req.MemberID = m.id
	req.MemberEpoch = max(m.epoch, joinEpoch)
	if g.Chance(20) {
		m.topics = g.randomSubscription()
		req.SubscribedTopicNames = m.topics
	}
	if req.MemberEpoch == joinEpoch {
		req.SubscribedTopicNames = m.topics
		req.RackID = d.Mostly(g.Sequence, nil, new("rack"))
	}
	return req
}

// sendUnusualHeartbeat sends a heartbeat with one invalid or unusual field.
func (g shareGroup) sendUnusualHeartbeat(m *shareMember) {
	s := g.Sequence
	req := g.heartbeatRequest(m)
	switch s.IntN(5) {
	case 0:
		req.GroupID = d.Pick(s, "", " ")
	case 1:
		req.MemberEpoch = d.Pick(s, m.epoch+1, -2, math.MaxInt32)
	case 2:
		req.MemberID = d.Pick(s, "", " ", "unknown")
		req.MemberEpoch = d.Pick[int32](s, 1, leaveEpoch)
	case 3:
		req.RackID = d.Pick(s, new(""), new(" "))
	case 4:
		req.MemberEpoch = joinEpoch
		req.SubscribedTopicNames = d.Pick(s, nil, []string{}, m.topics)
	}
	g.sendHeartbeat(m, req)
}

// sendHeartbeat sends a heartbeat and updates m from the response.
func (g shareGroup) sendHeartbeat(m *shareMember, req *kmsg.ShareGroupHeartbeatRequest) {
	hasMissingTopic := m.hasMissingTopic
	if req.SubscribedTopicNames != nil {
		hasMissingTopic = slices.Contains(req.SubscribedTopicNames, g.Name("missing"))
	}
	if hasMissingTopic != m.hasMissingTopic {
		g.Situation = situationMissingTopic
		defer func() { g.Situation = "" }()
	}
	resp := g.Send(req).(*kmsg.ShareGroupHeartbeatResponse)
	switch {
	case req.MemberID != m.id: // the id was wrong on purpose, so the response is not about m
	case resp.ErrorCode == 0:
		m.epoch = resp.MemberEpoch
		m.hasMissingTopic = hasMissingTopic
	case resp.ErrorCode == kerr.UnknownMemberID.Code:
		m.epoch = joinEpoch
	}
}

func (g shareGroup) randomTopicName() string {
	return d.Mostly(g.Sequence, d.Pick(g.Sequence, g.topics...).Name, g.Name("missing"))
}

// describeStartOffsets asks for all of a group's offsets, or for those of one partition. It names no missing
// partition of an existing topic, for which Kafka takes half a minute.
func (g shareGroup) describeStartOffsets() {
	req := d.New[kmsg.DescribeShareGroupOffsetsRequest](g.Sequence)
	group := kmsg.DescribeShareGroupOffsetsRequestGroup{GroupID: g.randomGroupID()}
	if g.Chance(50) {
		group.Topics = []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: g.randomTopicName(), Partitions: []int32{0}}}
	}
	req.Groups = append(req.Groups, group)
	g.Send(req)
}

// alterStartOffsets sends a valid or invalid AlterShareGroupOffsets. It names no negative partition, after which
// Kafka could no longer delete the group.
func (g shareGroup) alterStartOffsets() {
	req := d.New[kmsg.AlterShareGroupOffsetsRequest](g.Sequence)
	req.GroupID = d.Mostly(g.Sequence, g.group, "")
	req.Topics = []kmsg.AlterShareGroupOffsetsRequestTopic{{
		Topic: g.randomTopicName(),
		Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{
			{Partition: d.Mostly[int32](g.Sequence, 0, 1), StartOffset: d.Mostly[int64](g.Sequence, 0, -1)},
		},
	}}
	g.Send(req)
}

// deleteStartOffsets deletes the offsets of a topic, looks at the result and initializes the topic again.
func (g shareGroup) deleteStartOffsets() {
	req := d.New[kmsg.DeleteShareGroupOffsetsRequest](g.Sequence)
	req.GroupID = d.Mostly(g.Sequence, g.group, "", g.Name("other"))
	req.Topics = []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: g.randomTopicName()}}
	for range d.Mostly(g.Sequence, 1, 2) {
		g.Send(req)
	}
	g.describeStartOffsets()
	g.reset(0)
}
