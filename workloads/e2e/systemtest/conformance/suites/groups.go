package suites

import (
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// This file has the suites for committed offsets, and the requests that all group suites share.
//
// A d.Sequence sends the same random requests to Kafka and pawl. Send compares the responses and returns Kafka's, and
// SendUncompared only returns both. d.Mostly(s, usual, others...) returns usual nine times in ten, and otherwise one of
// the others.

func init() {
	register(d.Suite{
		Name:   "offsets",
		Weight: 6,
		Rules:  groupRules,
		Fields: offsetFields,
		Run:    func(s *d.Sequence) { commitWithoutMembers(s, s.Name("group")) },
	})
	register(d.Suite{Name: "empty-group-id", Weight: 1, Serial: true, Run: func(s *d.Sequence) { commitWithoutMembers(s, "") }})
}

// These values of Sequence.Situation tell a rule about a state of the group that it cannot infer from one request.
const (
	situationUnusedGroup = "the group has neither members nor offsets"
	situationRebalancing = "the classic group is rebalancing"
)

// groupRules are the known differences between Kafka and pawl. docs/reference/compatibility.md explains each under its name.
var groupRules = []d.Rule{
	// pawl adds tagged fields of its own: 20848 has a group's recent rebalances, and 10003 an expiry time.
	{Name: "private-tags", Field: "DescribeGroups.Groups.UnknownTags", Kafka: "tags[]", Pawl: "tags[20848]"},
	{Name: "private-tags", Field: "ConsumerGroupDescribe.Groups.UnknownTags", Kafka: "tags[]", Pawl: "tags[20848]"},
	{Name: "private-tags", Field: "OffsetFetch.Groups.UnknownTags", Kafka: "tags[]", Pawl: "tags[10003]"},
	{Name: "unused-group", Field: "DescribeGroups.Groups.State", Kafka: `"Empty"`, Pawl: `"Dead"`, When: inSituation(situationUnusedGroup)},
	{Name: "offset-delete-in-rebalance", Field: "OffsetDelete.Topics.Partitions.ErrorCode", Kafka: "NONE", Pawl: "GROUP_SUBSCRIBED_TO_TOPIC",
		When: inSituation(situationRebalancing), Diverges: true},
	{Name: "kafka-internal-error", Field: "OffsetFetch.Groups.ErrorCode", Kafka: "UNKNOWN_SERVER_ERROR", Pawl: "UNKNOWN_MEMBER_ID"},
}

// inSituation matches the requests that were sent while Sequence.Situation had the given value.
func inSituation(situation string) func(d.Difference) bool {
	return func(diff d.Difference) bool { return diff.Situation == situation }
}

// offsetFields compare partitions regardless of how they are grouped under their topics.
var offsetFields = map[string]d.Field{
	"OffsetCommit.Topics": {Convert: func(value any) any {
		var topics []kmsg.OffsetCommitResponseTopic
		for _, t := range value.([]kmsg.OffsetCommitResponseTopic) {
			sameTopic := func(u kmsg.OffsetCommitResponseTopic) bool { return u.Topic == t.Topic && u.TopicID == t.TopicID }
			if i := slices.IndexFunc(topics, sameTopic); i >= 0 {
				topics[i].Partitions = slices.Concat(topics[i].Partitions, t.Partitions)
			} else if len(t.Partitions) > 0 {
				topics = append(topics, t)
			}
		}
		return topics
	}},
	"OffsetDelete.Topics": {Convert: func(value any) any {
		var topics []kmsg.OffsetDeleteResponseTopic
		for _, t := range value.([]kmsg.OffsetDeleteResponseTopic) {
			if i := slices.IndexFunc(topics, func(u kmsg.OffsetDeleteResponseTopic) bool { return u.Topic == t.Topic }); i >= 0 {
				topics[i].Partitions = slices.Concat(topics[i].Partitions, t.Partitions)
			} else if len(t.Partitions) > 0 {
				topics = append(topics, t)
			}
		}
		return topics
	}},
}

// groupClient sends the requests that all types of group have in common.
type groupClient struct {
	*d.Sequence
	group  string
	topics []d.Topic
}

// memberIdentity is what a request claims about its sender.
type memberIdentity struct {
	memberID   string
	instanceID *string
	epoch      int32 // the generation in a classic group
}

// nonMember is the identity of a client that commits offsets without joining the group.
var nonMember = memberIdentity{epoch: -1}

// newGroupClient creates two topics, and arranges for the groups to be deleted when the sequence ends.
func newGroupClient(s *d.Sequence, group string) *groupClient {
	s.Cleanup(func() { s.SendUncompared(&kmsg.DeleteGroupsRequest{Groups: []string{group, s.Name("other")}}) })
	return &groupClient{Sequence: s, group: group, topics: []d.Topic{s.CreateTopic("a", 3), s.CreateTopic("b", 2)}}
}

// commitWithoutMembers sends offset and administrative requests for a group without members.
func commitWithoutMembers(s *d.Sequence, group string) {
	g := newGroupClient(s, group)
	for range 150 {
		switch {
		case s.Chance(5):
			g.deleteGroups()
		case s.Chance(1):
			// Recreate a topic. That deletes its committed offsets, which may be a group's last ones.
			s.Send(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: adminTimeoutMillis, TopicNames: []string{g.topics[1].Name}})
			g.topics[1] = s.CreateTopic("b", 2)
			g.deleteIfUnused(group, s.Name("other"))
		default:
			g.sendNonMembershipRequest(g.maybeInvalidate(nonMember))
		}
	}
}

// deleteIfUnused deletes those of the groups that never had a member and have no offsets. Kafka keeps
// such groups and pawl does not, so later responses would differ.
func (g *groupClient) deleteIfUnused(groups ...string) {
	for _, group := range groups {
		offsets, _ := g.SendUncompared(&kmsg.OffsetFetchRequest{Version: 7, Group: group})
		if len(offsets.(*kmsg.OffsetFetchResponse).Topics) > 0 {
			continue
		}
		describe := &kmsg.DescribeGroupsRequest{Groups: []string{group}}
		kafka, _ := g.SendUncompared(describe)
		// A classic group gets its protocol type from its first member. Compare the descriptions once, to
		// trigger the rule unused-group, before the group is deleted.
		described := kafka.(*kmsg.DescribeGroupsResponse).Groups[0]
		if described.ProtocolType == "" && !g.isConsumerGroup(group) && !g.isStreamsGroup(group) {
			previousSituation := g.Situation
			g.Situation = situationUnusedGroup
			g.Send(describe)
			g.Situation = previousSituation
			g.SendUncompared(&kmsg.DeleteGroupsRequest{Groups: []string{group}})
		}
	}
}

// isConsumerGroup reports whether Kafka has the group as a KIP-848 group.
func (g *groupClient) isConsumerGroup(group string) bool {
	kafka, _ := g.SendUncompared(&kmsg.ConsumerGroupDescribeRequest{Groups: []string{group}})
	return kafka.(*kmsg.ConsumerGroupDescribeResponse).Groups[0].ErrorCode == 0
}

// isStreamsGroup reports whether Kafka has the group as a streams group.
func (g *groupClient) isStreamsGroup(group string) bool {
	kafka, _ := g.SendUncompared(&kmsg.StreamsGroupDescribeRequest{Groups: []string{group}})
	return kafka.(*kmsg.StreamsGroupDescribeResponse).Groups[0].ErrorCode == 0
}

// maybeInvalidate returns id, or one time in four a variant with a wrong member id, instance id or epoch.
func (g *groupClient) maybeInvalidate(id memberIdentity) memberIdentity {
	switch g.IntN(16) {
	case 0:
		id.memberID = d.Pick(g.Sequence, "", "unknown")
	case 1:
		id.instanceID = d.Pick(g.Sequence, nil, new("unknown"), new(""), new("static-0"), new("static-1"))
	case 2:
		id.epoch = d.Pick(g.Sequence, id.epoch-1, id.epoch+1, 0, -1, -2)
	case 3:
		return nonMember
	}
	return id
}

// sendNonMembershipRequest sends an offset, describe or list request, none of which changes the group's members.
func (g *groupClient) sendNonMembershipRequest(id memberIdentity) {
	switch g.IntN(10) {
	case 0, 1, 2:
		g.commit(id)
	case 3, 4, 5:
		g.fetchOffsets(id)
	default:
		send := d.Pick(g.Sequence, g.deleteOffsets, g.describe, g.describeConsumer, g.list)
		send()
	}
}

// randomGroupID returns the group's id or, sometimes, that of a second group, which has no members.
func (g *groupClient) randomGroupID() string { return d.Mostly(g.Sequence, g.group, g.Name("other")) }

// randomTopic returns one of the topics or, sometimes, one that does not exist.
func (g *groupClient) randomTopic() d.Topic {
	return d.Mostly(g.Sequence, d.Pick(g.Sequence, g.topics...), d.Topic{Name: g.Name("missing"), ID: [16]byte{0xab}}, d.Topic{})
}

func (g *groupClient) randomPartition() int32 { return d.Mostly(g.Sequence, g.Int32N(2), 2, 99, -1) }

// commit sends an OffsetCommit as id. The long metadata strings test the default limit of 4096
// (offset.metadata.max.bytes).
func (g *groupClient) commit(id memberIdentity) {
	s := g.Sequence
	req := d.New[kmsg.OffsetCommitRequest](s)
	req.Group = g.randomGroupID()
	req.MemberID = id.memberID
	req.InstanceID = id.instanceID
	req.Generation = id.epoch
	req.RetentionTimeMillis = d.Pick[int64](s, -1, 86_400_000)
	randomCommit := func() kmsg.OffsetCommitRequestTopicPartition {
		return kmsg.OffsetCommitRequestTopicPartition{
			Partition:   g.randomPartition(),
			Offset:      d.Mostly(s, s.Int64N(100), -1, -2, math.MaxInt64, math.MinInt64),
			LeaderEpoch: d.Mostly(s, s.Int32N(3)-1, -2, math.MaxInt32),
			Metadata: d.Mostly(s, d.Pick(s, nil, new(""), new("métadata")),
				new(strings.Repeat("x", 4096)), new(strings.Repeat("x", 4097)), new(strings.Repeat("é", 4096))),
		}
	}
	req.Topics = d.RandomSlice(s, d.Mostly(s, 1, 0), 2, func() kmsg.OffsetCommitRequestTopic {
		topic := g.randomTopic()
		partitions := d.RandomSlice(s, d.Mostly(s, 1, 0), 2, randomCommit)
		return kmsg.OffsetCommitRequestTopic{Topic: topic.Name, TopicID: topic.ID, Partitions: partitions}
	})
	// Kafka may create the group even though it rejects all of the offsets.
	resp := s.Send(req)
	if strings.Contains(d.Format(resp), "OFFSET_METADATA_TOO_LARGE") {
		g.deleteIfUnused(req.Group)
	}
}

// fetchOffsets sends an OffsetFetch as id. It sets both Group and Topics, for versions up to 7, and Groups,
// for later ones. A null topic list asks for all offsets, and requires version 2.
func (g *groupClient) fetchOffsets(id memberIdentity) {
	s := g.Sequence
	req := d.New[kmsg.OffsetFetchRequest](s)
	req.Group = g.randomGroupID()
	req.RequireStable = s.Chance(50)
	if req.Version < 2 || s.Chance(70) {
		req.Topics = d.RandomSlice(s, 0, 2, func() kmsg.OffsetFetchRequestTopic {
			return kmsg.OffsetFetchRequestTopic{Topic: g.randomTopic().Name, Partitions: d.RandomSlice(s, 0, 3, g.randomPartition)}
		})
	}
	req.Groups = d.RandomSlice(s, d.Mostly(s, 1, 0), 2, func() kmsg.OffsetFetchRequestGroup {
		group := kmsg.OffsetFetchRequestGroup{Group: g.randomGroupID(), MemberEpoch: id.epoch}
		if id.memberID != "" || s.Chance(10) {
			group.MemberID = &id.memberID
		}
		if s.Chance(70) {
			group.Topics = d.RandomSlice(s, 0, 2, func() kmsg.OffsetFetchRequestGroupTopic {
				topic := g.randomTopic()
				return kmsg.OffsetFetchRequestGroupTopic{
					Topic:      topic.Name,
					TopicID:    topic.ID,
					Partitions: d.RandomSlice(s, 0, 3, g.randomPartition),
				}
			})
		}
		return group
	})
	s.Send(req)
}

func (g *groupClient) deleteOffsets() {
	s := g.Sequence
	req := d.New[kmsg.OffsetDeleteRequest](s)
	req.Group = g.randomGroupID()
	req.Topics = d.RandomSlice(s, 0, 2, func() kmsg.OffsetDeleteRequestTopic {
		return kmsg.OffsetDeleteRequestTopic{
			Topic: g.randomTopic().Name,
			Partitions: d.RandomSlice(s, 0, 2, func() kmsg.OffsetDeleteRequestTopicPartition {
				return kmsg.OffsetDeleteRequestTopicPartition{Partition: g.randomPartition()}
			}),
		}
	})
	// The request may have deleted the group's last offsets.
	resp := s.Send(req).(*kmsg.OffsetDeleteResponse)
	if resp.ErrorCode == 0 {
		g.deleteIfUnused(req.Group)
	}
}

func (g *groupClient) randomGroupIDs() []string {
	return d.RandomSlice(g.Sequence, d.Mostly(g.Sequence, 1, 0), 2, g.randomGroupID)
}

func (g *groupClient) describe() {
	req := d.New[kmsg.DescribeGroupsRequest](g.Sequence)
	req.Groups = g.randomGroupIDs()
	req.IncludeAuthorizedOperations = g.Chance(50)
	g.Send(req)
}

func (g *groupClient) describeConsumer() {
	req := d.New[kmsg.ConsumerGroupDescribeRequest](g.Sequence)
	req.Groups = g.randomGroupIDs()
	req.IncludeAuthorizedOperations = g.Chance(50)
	g.Send(req)
}

func (g *groupClient) deleteGroups() {
	req := d.New[kmsg.DeleteGroupsRequest](g.Sequence)
	req.Groups = g.randomGroupIDs()
	g.Send(req)
}

// deleteConfigs deletes all of the group's settings, through an AlterConfigs without entries.
func (g *groupClient) deleteConfigs() {
	resource := kmsg.AlterConfigsRequestResource{ResourceType: configGroup, ResourceName: g.group}
	g.SendUncompared(&kmsg.AlterConfigsRequest{Resources: []kmsg.AlterConfigsRequestResource{resource}})
}

func (g *groupClient) list() {
	s := g.Sequence
	req := d.New[kmsg.ListGroupsRequest](s)
	req.StatesFilter = d.RandomSlice(s, 0, 2, func() string {
		return d.Pick(s, "Stable", "stable", "EMPTY", " Empty ",
			"PreparingRebalance", "CompletingRebalance", "Reconciling", "Assigning", "Dead", "", "unknown")
	})
	req.TypesFilter = d.RandomSlice(s, 0, 2, func() string {
		return d.Pick(s, "classic", "Classic", "CONSUMER", " consumer", "share", "", "unknown")
	})
	s.Send(req)
}
