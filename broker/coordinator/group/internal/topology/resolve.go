package topology

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The status codes of a heartbeat response that say why a topology cannot run.
const (
	MissingSourceTopics    = 1
	IncorrectlyPartitioned = 2
	MissingInternalTopics  = 3
)

// Status is a condition that a successful heartbeat response reports.
type Status = kmsg.StreamsGroupHeartbeatResponseStatus

// Layout is a topology applied to the cluster's topics.
type Layout struct {
	// Problem is nil if the topology can run.
	Problem *Status
	// Tasks has the number of tasks of each subtopology, by id, and Partitions the partition count of each
	// internal topic. They are nil if source topics are missing or any topic is incorrectly partitioned.
	Tasks, Partitions map[string]int32
	// Missing lists the internal topics to create, with their partition counts, sorted by name.
	Missing []kmsg.TopicInfo
}

// Resolve derives the layout. existing returns a topic's partition count, or 0 if there is no such topic.
func (t *Topology) Resolve(existing func(topic string) int32) *Layout {
	var missingSources []string
	for _, sub := range t.Subtopologies {
		for _, name := range sub.SourceTopics {
			if existing(name) == 0 {
				missingSources = append(missingSources, name)
			}
		}
	}
	if len(missingSources) > 0 {
		return &Layout{Problem: &Status{StatusCode: MissingSourceTopics, StatusDetail: "missing source topics: " + Summarize(missingSources)}}
	}
	r := resolver{existing: existing, derived: t.repartitionCounts(existing)}
	layout, err := r.layout(t)
	if err != nil {
		return &Layout{Problem: &Status{StatusCode: IncorrectlyPartitioned, StatusDetail: err.Error()}}
	}
	if len(layout.Missing) > 0 {
		names := appendNames(nil, layout.Missing)
		layout.Problem = &Status{StatusCode: MissingInternalTopics, StatusDetail: "missing internal topics: " + Summarize(names)}
	}
	return layout
}

// Summarize lists the first few of some topics, for a message.
func Summarize(names []string) string {
	const shown = 3
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) <= shown {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], ", "), len(names)-shown)
}

// repartitionCounts returns the partition counts of the repartition topics, before copartitioning. Unless the
// topology fixes a topic's count, it is the largest known count among the inputs of the first subtopology
// that writes the topic. Subtopologies may form cycles, as in a foreign-key join.
func (t *Topology) repartitionCounts(existing func(string) int32) map[string]int32 {
	counts := map[string]int32{}
	for _, sub := range t.Subtopologies {
		for _, topic := range sub.RepartitionSourceTopics {
			if topic.NumPartitions > 0 {
				counts[topic.Topic] = topic.NumPartitions
			}
		}
	}
	// Propagate counts from inputs to sinks. A subtopology is done in the first pass in which one of its inputs has a count.
	done := make([]bool, len(t.Subtopologies))
	for progress := true; progress; {
		progress = false
		for i := range t.Subtopologies {
			if done[i] {
				continue
			}
			sub := &t.Subtopologies[i]
			var largest int32
			for _, name := range sub.SourceTopics {
				largest = max(largest, existing(name))
			}
			for _, topic := range sub.RepartitionSourceTopics {
				largest = max(largest, counts[topic.Topic])
			}
			if largest == 0 {
				continue
			}
			done[i], progress = true, true
			for _, name := range sub.RepartitionSinkTopics {
				if counts[name] == 0 {
					counts[name] = largest
				}
			}
		}
	}
	return counts
}

// resolver is the state of one call of Resolve, for a topology whose source topics exist.
type resolver struct {
	existing func(string) int32
	derived  map[string]int32 // the partition counts that the internal topics must have
}

// partitions returns the count that a topic has, or will have once it is created.
func (r *resolver) partitions(topic string) int32 {
	if n := r.existing(topic); n > 0 {
		return n
	}
	return r.derived[topic]
}

// layout gives each subtopology as many tasks as its largest input has partitions, and its changelogs one partition
// for each task. It then lists the missing internal topics. It returns an error if topics are incorrectly partitioned.
func (r *resolver) layout(t *Topology) (*Layout, error) {
	l := &Layout{Tasks: map[string]int32{}, Partitions: r.derived}
	for i := range t.Subtopologies {
		sub := &t.Subtopologies[i]
		for _, group := range sub.CopartitionGroups {
			if err := r.copartition(sub, group); err != nil {
				return nil, err
			}
		}
		var tasks int32
		for _, name := range Inputs(sub) {
			tasks = max(tasks, r.partitions(name))
		}
		l.Tasks[sub.SubtopologyID] = tasks
		for _, topic := range sub.StateChangelogTopics {
			r.derived[topic.Topic] = tasks
		}
	}
	for _, sub := range t.Subtopologies {
		for _, topic := range slices.Concat(sub.RepartitionSourceTopics, sub.StateChangelogTopics) {
			topic.NumPartitions = r.derived[topic.Topic]
			switch n := r.existing(topic.Topic); n {
			case topic.NumPartitions: // it exists as required
			case 0:
				l.Missing = append(l.Missing, topic)
			default:
				return nil, fmt.Errorf("internal topic %s has %d partitions, but the topology needs %d", topic.Topic, n, topic.NumPartitions)
			}
		}
	}
	slices.SortStableFunc(l.Missing, func(a, b kmsg.TopicInfo) int { return strings.Compare(a.Topic, b.Topic) })
	l.Missing = slices.CompactFunc(l.Missing, func(a, b kmsg.TopicInfo) bool { return a.Topic == b.Topic })
	return l, nil
}

// copartition gives the topics of a group one partition count. Its source topics and its repartition topics
// with a fixed count must agree on it. If it has neither, the largest count wins.
func (r *resolver) copartition(sub *Subtopology, group CopartitionGroup) error {
	var fixed, flexible []string
	for _, i := range group.SourceTopics {
		fixed = append(fixed, sub.SourceTopics[i])
	}
	for _, i := range group.RepartitionSourceTopics {
		if topic := sub.RepartitionSourceTopics[i]; topic.NumPartitions > 0 {
			fixed = append(fixed, topic.Topic)
		} else {
			flexible = append(flexible, topic.Topic)
		}
	}
	var count int32
	for _, name := range flexible {
		count = max(count, r.partitions(name))
	}
	for _, name := range fixed {
		count = r.partitions(fixed[0])
		if n := r.partitions(name); n != count {
			return fmt.Errorf("topics %s and %s must be copartitioned, but have %d and %d partitions", fixed[0], name, count, n)
		}
	}
	for _, name := range flexible {
		r.derived[name] = count
	}
	return nil
}
