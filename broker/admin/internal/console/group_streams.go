package console

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file loads the members of streams groups. Their committed offsets are those of any consumer group.

func (l groupLoader) loadStreamsGroups(groups []*group) {
	requests := map[metadata.NodeID]*kmsg.StreamsGroupDescribeRequest{}
	for _, g := range groups {
		node := g.Coordinator
		requests[node] = cmp.Or(requests[node], kmsg.NewPtrStreamsGroupDescribeRequest())
		requests[node].Groups = append(requests[node].Groups, g.ID)
	}
	for _, resp := range sendAll[*kmsg.StreamsGroupDescribeResponse](l.r, requests) {
		for i := range resp.Groups {
			l.addStreams(&resp.Groups[i])
		}
	}
}

func (l groupLoader) addStreams(described *kmsg.StreamsGroupDescribeResponseGroup) {
	g := l.groupOfEntry(described.Group, described.ErrorCode)
	if g == nil {
		return
	}
	g.State = described.State
	if described.AssignorName != nil {
		g.Assignor = *described.AssignorName
	}
	l.addRebalances(g, &described.UnknownTags)
	inputs := map[string][]string{} // topics by subtopology
	if described.Topology != nil {
		for _, sub := range described.Topology.Subtopologies {
			inputs[sub.SubtopologyID] = slices.Clone(sub.SourceTopics)
			for _, t := range sub.RepartitionSourceTopics {
				inputs[sub.SubtopologyID] = append(inputs[sub.SubtopologyID], t.Topic)
			}
		}
	}
	for _, m := range described.Members {
		l.addMember(g, member{
			ID: m.MemberID, InstanceID: m.InstanceID, ClientID: m.ClientID, Host: m.ClientHost,
			Assignment:  l.inputPartitions(inputs, m.Assignment.ActiveTasks),
			ActiveTasks: taskNames(m.Assignment.ActiveTasks), StandbyTasks: taskNames(m.Assignment.StandbyTasks),
		})
	}
}

// inputPartitions returns the partitions that tasks read.
func (l groupLoader) inputPartitions(inputs map[string][]string, tasks []kmsg.TaskIDs) (assigned []topicPartitions) {
	for _, t := range tasks {
		for _, topic := range inputs[t.SubtopologyID] {
			// A subtopology has as many tasks as its largest input has partitions.
			existing := slices.DeleteFunc(slices.Clone(t.Partitions), func(index int32) bool {
				_, ok := l.r.partition(topic, index)
				return !ok
			})
			if len(existing) > 0 {
				assigned = append(assigned, topicPartitions{topic, existing})
			}
		}
	}
	return assigned
}

// taskNames names tasks as Kafka Streams does: SUBTOPOLOGY_PARTITION.
func taskNames(tasks []kmsg.TaskIDs) (names []string) {
	for _, t := range tasks {
		for _, p := range t.Partitions {
			names = append(names, fmt.Sprintf("%s_%d", t.SubtopologyID, p))
		}
	}
	return names
}
