package kclient

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The types of groups.
const (
	Classic  = "classic"
	Consumer = "consumer" // KIP-848
	Share    = "share"    // KIP-932
	Streams  = "streams"  // KIP-1071
)

// Dead is the state of a group that does not exist.
const Dead = "Dead"

// Group is a group of any type.
type Group struct {
	ID, Type    string
	Coordinator int32

	Description              // from Describe
	Offsets     GroupOffsets // from LoadOffsets
	Positions   []*Position  // from MeasureLag, sorted
}

// Description is the membership of a group.
type Description struct {
	State    string
	Assignor string // or the protocol of a classic group
	Members  []Member
	Topology *kmsg.StreamsGroupDescribeResponseGroupTopology
	Tags     kmsg.Tags // of the response's entry
	Err      error

	protocolType string // of a classic group; empty if its consumers choose their own partitions
}

// Member is a member of a group.
type Member struct {
	ID, ClientID, Host string
	InstanceID         *string
	// Assignment has, in a streams group, the input partitions of the active tasks.
	Assignment []TopicPartition
	// Tasks are named as in Kafka Streams: SUBTOPOLOGY_PARTITION.
	ActiveTasks, StandbyTasks []string
}

func (m *Member) assign(topic string, partitions []int32) {
	for _, p := range partitions {
		m.Assignment = append(m.Assignment, TopicPartition{topic, p})
	}
}

// FindGroup describes a group whose type is not known. Each type has its own API, to which a group of another type does
// not exist. A group that none of them knows is Classic and Dead.
func (c *Client) FindGroup(id string) (*Group, error) {
	coordinator, err := c.FindCoordinator(AnyNode, id)
	if err != nil {
		return nil, err
	}
	for _, groupType := range []string{Consumer, Classic, Share, Streams} {
		g := &Group{ID: id, Type: groupType, Coordinator: coordinator}
		c.Describe(g)
		lacksAPI := groupType != Classic && errors.Is(g.Err, kerr.UnsupportedVersion)
		notFound := errors.Is(g.Err, kerr.GroupIDNotFound) || g.Err == nil && g.State == Dead
		if !lacksAPI && !notFound {
			return g, g.Err
		}
	}
	return &Group{ID: id, Type: Classic, Coordinator: coordinator, Description: Description{State: Dead}}, nil
}

// groupsPerRequest keeps a request far below the number of groups that a pawl broker accepts.
const groupsPerRequest = 10_000

// eachBatch calls task concurrently for each request's worth of the groups of one type and coordinator.
func (c *Client) eachBatch(groups []*Group, task func(batch []*Group, ids []string)) {
	var batches [][]*Group
	for _, alike := range GroupBy(groups, func(g *Group) string { return fmt.Sprint(g.Type, g.Coordinator) }) {
		batches = slices.AppendSeq(batches, slices.Chunk(alike, groupsPerRequest))
	}
	c.each(len(batches), func(i int) {
		var ids []string
		for _, g := range batches[i] {
			ids = append(ids, g.ID)
		}
		task(batches[i], ids)
	})
}

// Describe sets the Description of groups whose types and coordinators are known.
func (c *Client) Describe(groups ...*Group) {
	c.eachBatch(groups, func(batch []*Group, ids []string) {
		resp, err := Send[kmsg.Response](c, batch[0].Coordinator, describeRequest(batch[0].Type, ids))
		described := c.descriptions(resp)
		for _, g := range batch {
			var ok bool
			if g.Description, ok = described[g.ID]; !ok {
				g.Err = cmp.Or(err, ErrIncomplete)
			}
		}
	})
}

func describeRequest(groupType string, ids []string) kmsg.Request {
	switch groupType {
	case Consumer:
		return &kmsg.ConsumerGroupDescribeRequest{Groups: ids}
	case Share:
		return &kmsg.ShareGroupDescribeRequest{GroupIDs: ids}
	case Streams:
		return &kmsg.StreamsGroupDescribeRequest{Groups: ids}
	}
	return &kmsg.DescribeGroupsRequest{Groups: ids}
}

// descriptions converts the response to a describeRequest, which may be nil.
func (c *Client) descriptions(resp kmsg.Response) map[string]Description {
	byID := map[string]Description{}
	switch resp := resp.(type) {
	case *kmsg.DescribeGroupsResponse:
		for _, g := range resp.Groups {
			byID[g.Group] = classicDescription(g)
		}
	case *kmsg.ConsumerGroupDescribeResponse:
		for _, g := range resp.Groups {
			byID[g.Group] = consumerDescription(g)
		}
	case *kmsg.ShareGroupDescribeResponse:
		for _, g := range resp.Groups {
			byID[g.GroupID] = shareDescription(g)
		}
	case *kmsg.StreamsGroupDescribeResponse:
		for _, g := range resp.Groups {
			byID[g.Group] = streamsDescription(g)
		}
		c.dropMissingInputs(resp.Groups, byID)
	}
	return byID
}

func classicDescription(g kmsg.DescribeGroupsResponseGroup) Description {
	d := Description{State: g.State, Assignor: g.Protocol, Tags: g.UnknownTags, Err: kerr.ErrorForCode(g.ErrorCode), protocolType: g.ProtocolType}
	for _, m := range g.Members {
		member := Member{ID: m.MemberID, InstanceID: m.InstanceID, ClientID: m.ClientID, Host: m.ClientHost}
		var assignment kmsg.ConsumerMemberAssignment
		if g.ProtocolType == "consumer" && assignment.ReadFrom(m.MemberAssignment) == nil {
			for _, t := range assignment.Topics {
				member.assign(t.Topic, t.Partitions)
			}
		}
		d.Members = append(d.Members, member)
	}
	return d
}

func consumerDescription(g kmsg.ConsumerGroupDescribeResponseGroup) Description {
	d := Description{State: g.State, Assignor: g.AssignorName, Tags: g.UnknownTags, Err: kerr.ErrorForCode(g.ErrorCode)}
	for _, m := range g.Members {
		member := Member{ID: m.MemberID, InstanceID: m.InstanceID, ClientID: m.ClientID, Host: m.ClientHost}
		for _, t := range m.Assignment.TopicPartitions {
			member.assign(t.Topic, t.Partitions)
		}
		d.Members = append(d.Members, member)
	}
	return d
}

func shareDescription(g kmsg.ShareGroupDescribeResponseGroup) Description {
	d := Description{State: g.GroupState, Assignor: g.Assignor, Tags: g.UnknownTags, Err: kerr.ErrorForCode(g.ErrorCode)}
	for _, m := range g.Members {
		member := Member{ID: m.MemberID, ClientID: m.ClientID, Host: m.ClientHost}
		for _, t := range m.Assignment.TopicPartitions {
			member.assign(t.Topic, t.Partitions)
		}
		d.Members = append(d.Members, member)
	}
	return d
}

func streamsDescription(g kmsg.StreamsGroupDescribeResponseGroup) Description {
	d := Description{State: g.State, Assignor: orEmpty(g.AssignorName), Topology: g.Topology, Tags: g.UnknownTags, Err: kerr.ErrorForCode(g.ErrorCode)}
	inputs := map[string][]string{} // topics by subtopology
	if g.Topology != nil {
		for _, sub := range g.Topology.Subtopologies {
			inputs[sub.SubtopologyID] = slices.Clone(sub.SourceTopics)
			for _, t := range sub.RepartitionSourceTopics {
				inputs[sub.SubtopologyID] = append(inputs[sub.SubtopologyID], t.Topic)
			}
		}
	}
	for _, m := range g.Members {
		member := Member{
			ID: m.MemberID, InstanceID: m.InstanceID, ClientID: m.ClientID, Host: m.ClientHost,
			ActiveTasks: taskNames(m.Assignment.ActiveTasks), StandbyTasks: taskNames(m.Assignment.StandbyTasks),
		}
		for _, tasks := range m.Assignment.ActiveTasks {
			for _, topic := range inputs[tasks.SubtopologyID] {
				member.assign(topic, tasks.Partitions)
			}
		}
		d.Members = append(d.Members, member)
	}
	return d
}

// dropMissingInputs drops the assigned partitions that do not exist. A subtopology has as many tasks as its largest
// input has partitions.
func (c *Client) dropMissingInputs(groups []kmsg.StreamsGroupDescribeResponseGroup, byID map[string]Description) {
	var assigned []TopicPartition
	for _, g := range groups {
		for _, m := range byID[g.Group].Members {
			assigned = append(assigned, m.Assignment...)
		}
	}
	errs := map[TopicPartition]error{}
	for _, r := range c.Routes(assigned...) {
		errs[r.TopicPartition] = r.Err
	}
	for _, g := range groups {
		members := byID[g.Group].Members
		for i, m := range members {
			if len(m.Assignment) > 0 && NoResponse(errs[m.Assignment[0]]) { // the same for all partitions
				byID[g.Group] = Description{Err: errs[m.Assignment[0]]}
				break
			}
			members[i].Assignment = slices.DeleteFunc(m.Assignment, func(tp TopicPartition) bool { return errs[tp] != nil })
		}
	}
}

func taskNames(tasks []kmsg.TaskIDs) (names []string) {
	for _, t := range tasks {
		for _, p := range t.Partitions {
			names = append(names, fmt.Sprintf("%s_%d", t.SubtopologyID, p))
		}
	}
	return names
}
