package suites

import (
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// This suite covers streams groups (KIP-1071). An assignor may pick any balanced assignment, so a sequence has
// either one member and a random topology, or two members and one task.
//
// At each step a sequence picks a member and a request at random. heartbeatRequest builds a valid heartbeat from the
// member's state, sendUnusual changes one of its fields, and send updates the member from Kafka's response.

func init() {
	register(d.Suite{
		Name: "streams-groups", Weight: 6, Run: runStreamsGroup,
		Fields: map[string]d.Field{
			"StreamsGroupHeartbeat.Status.StatusDetail": {Convert: func(value any) any { return value != "" }},
			// A member only echoes this value. The requests never match it, so every response has the endpoints.
			"StreamsGroupHeartbeat.EndpointInformationEpoch": {Convert: func(value any) any { return value.(int32) >= 0 }},
		},
		// Each rule permits a known difference between Kafka's response and pawl's, which docs/reference/compatibility.md
		// explains under the rule's name. Some apply only in a situation that send has named. Diverges ends the
		// sequence.
		Rules: []d.Rule{
			// pawl's own tagged field 20848 has the group's recent rebalances.
			{Name: "private-tags", Field: "StreamsGroupDescribe.Groups.UnknownTags", Kafka: "tags[]", Pawl: "tags[20848]"},
			{Name: "heartbeat-without-group", Field: "StreamsGroupHeartbeat.ErrorCode", Kafka: "GROUP_ID_NOT_FOUND", Pawl: "UNKNOWN_MEMBER_ID",
				When: inSituation(situationMissingGroup)},
			// Kafka fails to list the endpoints of a group whose source topics are missing or incorrectly partitioned.
			{Name: "kafka-internal-error", Field: "StreamsGroupHeartbeat.ErrorCode", Kafka: "UNKNOWN_SERVER_ERROR", Pawl: "NONE", Diverges: true,
				When: func(diff d.Difference) bool {
					resp := diff.PawlResponse.(*kmsg.StreamsGroupHeartbeatResponse)
					return len(resp.PartitionsByUserEndpoint) > 0 && len(resp.Status) > 0
				}},
			{Name: "streams-partition-counts", Field: "StreamsGroupDescribe.Groups.Topology.Subtopologies.StateChangelogTopics.NumPartitions", Kafka: "0"},
			{Name: "streams-partition-counts", Field: "StreamsGroupDescribe.Groups.Topology.Subtopologies.RepartitionSourceTopics.NumPartitions", Kafka: "0"},
			{Name: "static-rejoin", Field: "StreamsGroupHeartbeat.ErrorCode", Kafka: "UNRELEASED_INSTANCE_ID",
				When: inSituation(situationStaticRejoin), Diverges: true},
		},
	})
}

type (
	streamsTopology  = kmsg.StreamsGroupHeartbeatRequestTopology
	subtopology      = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
	copartitionGroup = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
)

// streamsGroup drives the members of a streams group.
type streamsGroup struct {
	*groupClient
	members []*streamsMember
	// topology returns a new copy of the application's topology.
	topology func() *streamsTopology
	exists   bool // the coordinator has the group
}

// streamsMember is one member of a streamsGroup. An epoch of 0 or less means that its next heartbeat joins.
type streamsMember struct {
	memberIdentity
	process         string
	inGroup         bool // the coordinator has the member, and it has not left
	active, standby []kmsg.TaskIDs
}

// runStreamsGroup sends 120 random requests for one group.
func runStreamsGroup(s *d.Sequence) {
	g := &streamsGroup{groupClient: newGroupClient(s, s.Name("group"))}
	size := 1 + s.IntN(2)
	g.topology = g.randomTopology()
	if size > 1 {
		g.topology = g.singleTaskTopology()
	}
	for i := range size {
		m := &streamsMember{memberIdentity: memberIdentity{memberID: fmt.Sprint("member-", i)}, process: fmt.Sprint("process-", i)}
		if s.Chance(30) {
			m.instanceID = new(fmt.Sprint("static-", i))
		}
		g.members = append(g.members, m)
	}
	s.Cleanup(func() {
		for _, m := range g.members {
			s.SendUncompared(g.newHeartbeat(m, leaveEpoch))
		}
		s.SendUncompared(&kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: adminTimeoutMillis, TopicNames: g.internalTopics()})
	})
	for range 120 {
		m := d.Pick(s, g.members...)
		switch roll := s.IntN(100); {
		case roll < 40:
			g.send(m, g.heartbeatRequest(m))
		case roll < 55:
			g.sendUnusual(m)
		case roll < 60:
			g.leave(m)
		case roll < 62:
			g.deleteGroups()
			g.exists = g.isStreamsGroup(g.group)
		case roll < 64:
			s.Send(&kmsg.StreamsGroupTopologyDescriptionUpdateRequest{Group: g.group, MemberID: m.memberID})
		case roll < 76:
			req := d.New[kmsg.StreamsGroupDescribeRequest](s)
			req.Groups = g.randomGroupIDs()
			req.IncludeAuthorizedOperations = s.Chance(50)
			req.IncludeTopologyDescription = s.Chance(50)
			s.Send(req)
		case g.exists:
			g.sendNonMembershipRequest(g.maybeInvalidate(m.memberIdentity))
		}
	}
}

// randomTopology draws a topology, and returns a function that builds it. The first subtopology repartitions
// g.topics[0]. The second reads the result, and may join it with g.topics[1], which has fewer partitions, or with a
// missing topic.
func (g *streamsGroup) randomTopology() func() *streamsTopology {
	s := g.Sequence
	other := d.Mostly(s, g.topics[1].Name, s.Name("missing"))
	fixedPartitions := d.Pick[int32](s, 0, 0, 2, 4)
	readsOther := s.Chance(60)
	copartitioned := s.Chance(60)
	stateful := s.Chance(70)
	return func() *streamsTopology {
		second := subtopology{
			SubtopologyID:           "1",
			RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: s.Name("repartition"), NumPartitions: fixedPartitions}},
		}
		if readsOther {
			second.SourceTopics = []string{other}
		}
		if readsOther && copartitioned {
			second.CopartitionGroups = []copartitionGroup{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}}
		}
		if stateful {
			second.StateChangelogTopics = []kmsg.TopicInfo{{
				Topic:             s.Name("changelog"),
				ReplicationFactor: 1,
				Configs:           []kmsg.TopicInfoConfig{{Key: "cleanup.policy", Value: "compact"}},
			}}
		}
		return &streamsTopology{Epoch: 1, Subtopologies: []subtopology{
			{SubtopologyID: "0", SourceTopics: []string{g.topics[0].Name}, RepartitionSinkTopics: []string{s.Name("repartition")}}, second,
		}}
	}
}

// singleTaskTopology is like randomTopology for one stateful task. It creates the topics, and may configure a standby.
func (g *streamsGroup) singleTaskTopology() func() *streamsTopology {
	s := g.Sequence
	g.topics[1] = s.CreateTopic("single", 1)
	s.CreateTopic("changelog", 1) // the first member gets the task at once
	s.Send(&kmsg.IncrementalAlterConfigsRequest{Resources: []configResource{{
		ResourceType: configGroup,
		ResourceName: g.group,
		Configs:      []configChange{{Name: "streams.num.standby.replicas", Value: new(d.Pick(s, "0", "1", "1", "3"))}},
	}}})
	s.AwaitMetadata()
	s.Cleanup(g.deleteConfigs)
	return func() *streamsTopology {
		return &streamsTopology{Epoch: 1, Subtopologies: []subtopology{
			{
				SubtopologyID:        "0",
				SourceTopics:         []string{g.topics[1].Name},
				StateChangelogTopics: []kmsg.TopicInfo{{Topic: s.Name("changelog")}},
			},
		}}
	}
}

func (g *streamsGroup) internalTopics() (names []string) {
	for _, sub := range g.topology().Subtopologies {
		for _, topic := range slices.Concat(sub.RepartitionSourceTopics, sub.StateChangelogTopics) {
			names = append(names, topic.Topic)
		}
	}
	return names
}

func (g *streamsGroup) newHeartbeat(m *streamsMember, epoch int32) *kmsg.StreamsGroupHeartbeatRequest {
	req := d.New[kmsg.StreamsGroupHeartbeatRequest](g.Sequence)
	req.Group = g.group
	req.MemberID = m.memberID
	req.InstanceID = m.instanceID
	req.MemberEpoch = epoch
	req.EndpointInformationEpoch = -1
	return req
}

// heartbeatRequest returns a valid heartbeat, which joins if the member has no epoch.
func (g *streamsGroup) heartbeatRequest(m *streamsMember) *kmsg.StreamsGroupHeartbeatRequest {
	s := g.Sequence
	req := g.newHeartbeat(m, max(m.epoch, joinEpoch))
	joins := m.epoch <= 0
	if joins {
		m.active, m.standby = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
		req.Topology = g.topology()
		req.ProcessID = &m.process
		req.RebalanceTimeoutMillis = groupTimeoutMillis
		req.RackID = d.Mostly(s, nil, new("rack"))
		type tags = []kmsg.StreamsGroupHeartbeatRequestClientTag
		req.ClientTags = d.Pick(s, tags{}, tags{{Key: "zone", Value: "a"}})
	}
	if (joins && s.Chance(40)) || s.Chance(2) {
		req.UserEndpoint = &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: m.process, Port: d.Pick[uint16](s, 80, 65535)}
	}
	if joins || s.Chance(70) {
		req.ActiveTasks = m.active
		req.StandbyTasks = m.standby
		req.WarmupTasks = []kmsg.TaskIDs{}
	}
	// Avoid two cases: Kafka may lose the shutdown request of a joining member, and it keeps a shutdown request while a
	// static member is away.
	hasStatic := slices.ContainsFunc(g.members, func(m *streamsMember) bool { return m.instanceID != nil })
	req.ShutdownApplication = s.Chance(2) && !joins && !hasStatic
	return req
}

// sendUnusual sends a heartbeat with one invalid or unusual field.
func (g *streamsGroup) sendUnusual(m *streamsMember) {
	s := g.Sequence
	req := g.heartbeatRequest(m)
	req.ShutdownApplication = false
	switch s.IntN(8) {
	case 0:
		req.Group = d.Pick(s, "", " ")
	case 1:
		req.MemberEpoch = d.Pick(s, m.epoch+1, -3, math.MaxInt32)
	case 2:
		req.MemberID = d.Pick(s, "", " ")
	case 3:
		req.InstanceID = d.Pick(s, nil, new(""))
		req.RackID = new(" ")
	case 4:
		req.ActiveTasks = []kmsg.TaskIDs{}
		req.WarmupTasks = nil
	case 5:
		req.RebalanceTimeoutMillis = -1
	default:
		req.Topology = g.topology()
		if req.MemberEpoch == joinEpoch {
			req.Topology = g.unusualTopology()
		}
	}
	g.send(m, req)
}

// unusualTopology returns an invalid topology, or one that differs from that of the existing group.
func (g *streamsGroup) unusualTopology() *streamsTopology {
	t := g.topology()
	first := &t.Subtopologies[0]
	switch roll := g.IntN(6); {
	case roll == 0:
		first.SourceTopicRegex = []string{"a.*"}
	case roll == 1:
		first.SourceTopics = append(first.SourceTopics, d.Pick(g.Sequence, "__consumer_offsets", "a/b", ""))
	case roll == 2 || !g.exists:
		first.StateChangelogTopics = []kmsg.TopicInfo{{Topic: g.Name("changelog"), NumPartitions: 2}}
	case roll == 3:
		first.SubtopologyID = "renamed"
	default:
		t.Epoch = d.Pick[int32](g.Sequence, 0, 2)
	}
	return t
}

// leave leaves the group, for good or temporarily.
func (g *streamsGroup) leave(m *streamsMember) {
	g.send(m, g.newHeartbeat(m, d.Pick[int32](g.Sequence, leaveEpoch, staticLeaveEpoch)))
	if m.instanceID != nil && !m.inGroup && g.Chance(70) {
		m.memberID += "r" // the static member restarts
	}
	// Let the other member take the task, which either could get if both were to ask for it.
	for _, other := range g.members {
		if other != m {
			g.send(other, g.heartbeatRequest(other))
		}
	}
}

// send sends a heartbeat and updates m from the response.
func (g *streamsGroup) send(m *streamsMember, req *kmsg.StreamsGroupHeartbeatRequest) {
	switch {
	case !g.exists:
		g.Situation = situationMissingGroup
	case req.MemberEpoch == joinEpoch && m.inGroup && req.InstanceID != nil:
		g.Situation = situationStaticRejoin
	}
	resp := g.Send(req).(*kmsg.StreamsGroupHeartbeatResponse)
	g.Situation = ""
	switch resp.ErrorCode {
	case kerr.FencedMemberEpoch.Code, kerr.UnknownMemberID.Code, kerr.GroupIDNotFound.Code:
		if req.MemberEpoch == m.epoch || g.Chance(30) { // the epoch may have been wrong on purpose
			m.epoch = joinEpoch
		}
	case 0:
		m.epoch = resp.MemberEpoch
		m.inGroup = resp.MemberEpoch > 0
		g.exists = true
		if resp.ActiveTasks != nil {
			m.active, m.standby = resp.ActiveTasks, resp.StandbyTasks
		}
	}
	const missingInternalTopics = 3
	lacksTopics := func(s kmsg.StreamsGroupHeartbeatResponseStatus) bool { return s.StatusCode == missingInternalTopics }
	if slices.ContainsFunc(resp.Status, lacksTopics) {
		g.awaitInternalTopics()
	}
}

// awaitInternalTopics waits until both brokers have created the topics, and compares their settings.
func (g *streamsGroup) awaitInternalTopics() {
	for _, name := range g.internalTopics() {
		req := &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: configTopic, ResourceName: name, ConfigNames: []string{"cleanup.policy"}},
		}}
		g.Await(req, func(resp kmsg.Response) bool { return resp.(*kmsg.DescribeConfigsResponse).Resources[0].ErrorCode == 0 })
		g.Send(req)
	}
	g.AwaitMetadata()
}
