package cli

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

// notReadyState is the state of a streams group whose topology cannot run on the cluster's topics.
const notReadyState = "NotReady"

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
	topics, err := franz.New(ctx, client).Topics(slices.Collect(maps.Keys(isSource))...)
	if err != nil {
		return "", err
	}
	var missingSources, missingInternal, counts []string
	for _, topic := range topics {
		switch {
		case len(topic.Leaders) > 0:
			counts = append(counts, fmt.Sprintf("%s=%d", terminal.Quote(topic.Name), len(topic.Leaders)))
		case isSource[topic.Name]:
			missingSources = append(missingSources, terminal.Quote(topic.Name))
		default:
			missingInternal = append(missingInternal, terminal.Quote(topic.Name))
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

func (d *describedGroup) writeTasks(w io.Writer) {
	Row(w, "MEMBER", "ACTIVE TASKS", "STANDBY TASKS")
	for _, m := range d.Members {
		Row(w, m.Member, strings.Join(m.ActiveTasks, ","), strings.Join(m.StandbyTasks, ","))
	}
}
