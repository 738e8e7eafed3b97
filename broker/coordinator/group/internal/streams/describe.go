package streams

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/task"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	shard.Register((*Groups).streamsGroupDescribe, coordination.Routing[*kmsg.StreamsGroupDescribeRequest, *kmsg.StreamsGroupDescribeResponse]{
		Key: func(r *kmsg.StreamsGroupDescribeRequest) (string, error) { return shard.RequireGroupID(r.Groups[0]) },
		Split: func(r *kmsg.StreamsGroupDescribeRequest) []*kmsg.StreamsGroupDescribeRequest {
			return coordination.SplitBy(r, func(r *kmsg.StreamsGroupDescribeRequest) *[]string { return &r.Groups })
		},
		Merge: func(whole, part *kmsg.StreamsGroupDescribeResponse) {
			whole.Groups = append(whole.Groups, part.Groups...)
		},
	})
}

// descriptionNotStored is the status of every topology description (KIP-1331). Kafka stores descriptions only through a
// plugin, and pawl stores none.
const descriptionNotStored = 1

func (gs *Groups) streamsGroupDescribe(c wire.Caller, _ *wire.Request, req *kmsg.StreamsGroupDescribeRequest, _ shard.EventTime, out *shard.Output) {
	resp := req.ResponseKind().(*kmsg.StreamsGroupDescribeResponse)
	for _, id := range req.Groups {
		desc := kmsg.NewStreamsGroupDescribeResponseGroup()
		desc.Group = id
		if g := gs.ByID[id]; g == nil {
			err := fmt.Errorf("%w: streams group %q", wire.ErrGroupNotFound, id)
			desc.ErrorCode, desc.ErrorMessage = wire.Code(err), wire.Message(err)
		} else {
			g.describe(req, &desc)
		}
		resp.Groups = append(resp.Groups, desc)
	}
	out.Reply(c, resp)
}

func (g *group) describe(req *kmsg.StreamsGroupDescribeRequest, desc *kmsg.StreamsGroupDescribeResponseGroup) {
	desc.State, desc.Epoch, desc.AssignmentEpoch = g.state(), g.epoch, g.targetEpoch
	desc.AssignorName = new(stickyAssignor)
	desc.Topology = g.describeTopology()
	for _, m := range g.members {
		desc.Members = append(desc.Members, g.describeMember(m))
	}
	if req.IncludeAuthorizedOperations {
		desc.AuthorizedOperations = shard.GroupOperations
	}
	if req.IncludeTopologyDescription {
		desc.TopologyDescriptionStatus = descriptionNotStored
	}
	wire.PutRebalances(&desc.UnknownTags, g.Rebalances)
}

// describeTopology describes the group's topology. It first refreshes g.layout, the topology as resolved against the
// cluster's current topics. If the topology can run on those, the result has the internal topics' partition counts.
func (g *group) describeTopology() *kmsg.StreamsGroupDescribeResponseGroupTopology {
	g.layout = g.resolveLayout(g.topology)
	describeTopics := func(topics []kmsg.TopicInfo) []kmsg.TopicInfo {
		topics = slices.Clone(topics)
		slices.SortStableFunc(topics, func(a, b kmsg.TopicInfo) int { return strings.Compare(a.Topic, b.Topic) })
		if g.layout.Problem == nil {
			for i := range topics {
				topics[i].NumPartitions = g.layout.Partitions[topics[i].Topic]
			}
		}
		return topics
	}
	subtopologies := make([]kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology, len(g.topology.Subtopologies))
	for i, sub := range g.topology.Subtopologies {
		subtopologies[i] = kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			SubtopologyID:           sub.SubtopologyID,
			SourceTopics:            format.SortedUnique(sub.SourceTopics),
			RepartitionSinkTopics:   format.SortedUnique(sub.RepartitionSinkTopics),
			StateChangelogTopics:    describeTopics(sub.StateChangelogTopics),
			RepartitionSourceTopics: describeTopics(sub.RepartitionSourceTopics),
		}
	}
	return &kmsg.StreamsGroupDescribeResponseGroupTopology{Epoch: g.topology.Epoch, Subtopologies: subtopologies}
}

func (g *group) describeMember(m *member) kmsg.StreamsGroupDescribeResponseGroupMember {
	describeTasks := func(set task.Set) kmsg.StreamsAssignment {
		return kmsg.StreamsAssignment{ActiveTasks: set.List(task.Active), StandbyTasks: set.List(task.Standby)}
	}
	sess := g.sessions.ByMember[m.id]
	desc := kmsg.StreamsGroupDescribeResponseGroupMember{
		MemberID: m.id, MemberEpoch: m.Epoch, InstanceID: m.instance, RackID: m.rack, ClientID: m.clientID, ClientHost: m.clientHost,
		TopologyEpoch: m.topologyEpoch, ProcessID: m.process, TaskOffsets: sess.Data.offsets, TaskEndOffsets: sess.Data.endOffsets,
		Assignment: describeTasks(m.Assigned), TargetAssignment: describeTasks(g.targets[m.id]),
	}
	if e := m.endpoint; e != nil {
		desc.UserEndpoint = &kmsg.StreamsGroupDescribeResponseGroupMemberUserEndpoint{Host: e.Host, Port: e.Port}
	}
	for _, tag := range m.tags {
		desc.ClientTags = append(desc.ClientTags, kmsg.StreamsGroupDescribeResponseGroupMemberClientTag{Key: tag.key, Value: tag.value})
	}
	return desc
}
