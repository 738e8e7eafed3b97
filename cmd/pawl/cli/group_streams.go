package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/terminal"
)

// This file describes streams groups (KIP-1071).

const (
	streamsGroupType = "streams"
	// notReadyState is the state of a streams group whose topology cannot run on the cluster's topics.
	notReadyState = "NotReady"
)

// describeStreamsGroup fills in d from StreamsGroupDescribe. A member owns the input partitions of its active
// tasks. franz-go does not route this request, so d.Coordinator must be set.
func (d *describedGroup) describeStreamsGroup(ctx context.Context, client *kgo.Client) (partitionOwners, error) {
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	req.Groups = []string{d.Group}
	resp, err := req.RequestWith(ctx, client.Broker(int(d.Coordinator)))
	if err != nil {
		return nil, err
	}
	g := &resp.Groups[0]
	if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
		return nil, err
	}
	d.Type, d.State, d.Protocol = streamsGroupType, g.State, ""
	if g.AssignorName != nil {
		d.Protocol = *g.AssignorName
	}
	inputs, err := inputPartitions(ctx, client, g.Topology)
	if err != nil {
		return nil, err
	}
	if g.State == notReadyState && g.Topology != nil {
		if d.Reason, err = notReadyReason(ctx, client, g.Topology); err != nil {
			return nil, err
		}
	}
	owners := partitionOwners{}
	for _, m := range g.Members {
		assigned := 0
		for _, tasks := range m.Assignment.ActiveTasks {
			for topic, count := range inputs[tasks.SubtopologyID] {
				// A subtopology has as many tasks as its largest input has partitions.
				partitions := slices.DeleteFunc(slices.Clone(tasks.Partitions), func(p int32) bool { return int(p) >= count })
				assigned += len(partitions)
				owners.add(topic, m.MemberID, partitions)
			}
		}
		d.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, assigned)
		added := &d.Members[len(d.Members)-1]
		added.ActiveTasks, added.StandbyTasks = taskNames(m.Assignment.ActiveTasks), taskNames(m.Assignment.StandbyTasks)
	}
	return owners, d.addRebalances(&g.UnknownTags)
}

// notReadyReason infers from the cluster's topics why a topology cannot run, since only members get the
// coordinator's status. A described topology does not say which topics must be copartitioned, so a mismatch, which
// also prevents the creation of internal topics, can only be named as a possible cause.
func notReadyReason(ctx context.Context, client *kgo.Client, topology *kmsg.StreamsGroupDescribeResponseGroupTopology) (string, error) {
	isSource := map[string]bool{} // of every topic of the topology
	for _, sub := range topology.Subtopologies {
		for _, topic := range slices.Concat(sub.RepartitionSourceTopics, sub.StateChangelogTopics) {
			isSource[topic.Topic] = false
		}
		for _, topic := range sub.SourceTopics {
			isSource[topic] = true
		}
	}
	req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
	for topic := range isSource {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
	}
	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return "", err
	}
	var missingSources, missingInternal, counts []string
	for _, topic := range resp.Topics {
		switch {
		case topic.Topic == nil:
		case len(topic.Partitions) > 0:
			counts = append(counts, fmt.Sprintf("%s=%d", terminal.Quote(*topic.Topic), len(topic.Partitions)))
		case isSource[*topic.Topic]:
			missingSources = append(missingSources, terminal.Quote(*topic.Topic))
		default:
			missingInternal = append(missingInternal, terminal.Quote(*topic.Topic))
		}
	}
	list := func(items []string) string { return strings.Join(slices.Sorted(slices.Values(items)), ", ") }
	switch {
	case len(missingSources) > 0:
		return "missing source topics: " + list(missingSources), nil
	case len(missingInternal) > 0:
		return fmt.Sprintf("missing internal topics: %s; if this lasts, check that the application may create them, and the partition counts: %s",
			list(missingInternal), list(counts)), nil
	}
	return "all topics exist; if this lasts, their partition counts do not fit the topology: " + list(counts), nil
}

// inputPartitions returns the partition count of each source and repartition topic, by subtopology.
func inputPartitions(ctx context.Context, client *kgo.Client, topology *kmsg.StreamsGroupDescribeResponseGroupTopology) (map[string]map[string]int, error) {
	inputs := map[string]map[string]int{}
	if topology == nil {
		return inputs, nil
	}
	for _, sub := range topology.Subtopologies {
		req := kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
		for _, topic := range sub.SourceTopics {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic})
		}
		for _, topic := range sub.RepartitionSourceTopics {
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &topic.Topic})
		}
		resp, err := req.RequestWith(ctx, client)
		if err != nil {
			return nil, err
		}
		inputs[sub.SubtopologyID] = map[string]int{}
		for _, topic := range resp.Topics {
			if topic.Topic != nil {
				inputs[sub.SubtopologyID][*topic.Topic] = len(topic.Partitions)
			}
		}
	}
	return inputs, nil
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

func (d *describedGroup) writeTasks(w io.Writer) {
	Row(w, "MEMBER", "ACTIVE TASKS", "STANDBY TASKS")
	for _, m := range d.Members {
		Row(w, m.Member, strings.Join(m.ActiveTasks, ","), strings.Join(m.StandbyTasks, ","))
	}
}
