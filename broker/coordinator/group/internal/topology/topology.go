// Package topology validates the topology of a Kafka Streams application (KIP-1071), and derives from it
// the number of tasks and the partition counts of the application's internal topics.
//
// A subtopology reads source topics, which users create, and repartition topics, which other subtopologies
// write. It logs its state to changelog topics. Repartition and changelog topics are the internal ones.
package topology

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// The parts of a topology, as a member sends them.
type (
	Spec             = kmsg.StreamsGroupHeartbeatRequestTopology
	Subtopology      = kmsg.StreamsGroupHeartbeatRequestTopologySubtopology
	CopartitionGroup = kmsg.StreamsGroupHeartbeatRequestTopologySubtopologyCopartitionGroup
)

// These limits bound the time that Resolve takes, which is their product in the worst case.
const (
	maxSubtopologies = 1000
	maxReferences    = 20_000 // to topics, from all lists of all subtopologies
)

// Topology is a valid Spec. It is immutable.
type Topology struct {
	// Spec has its subtopologies in the numerical order of their ids.
	Spec
	readers map[string]string // the id of the subtopology that reads each source or repartition topic
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", wire.ErrInvalidTopology, fmt.Sprintf(format, args...))
}

// New validates a spec, whose lists the result shares. It makes all checks that do not depend on the
// cluster's topics.
func New(spec Spec) (*Topology, error) {
	if len(spec.Subtopologies) > maxSubtopologies || countReferences(spec) > maxReferences {
		return nil, invalid("more than %d subtopologies or %d references to topics", maxSubtopologies, maxReferences)
	}
	t := &Topology{Spec: spec, readers: map[string]string{}}
	t.Subtopologies = slices.Clone(spec.Subtopologies)
	slices.SortStableFunc(t.Subtopologies, func(a, b Subtopology) int {
		return cmp.Or(cmp.Compare(len(a.SubtopologyID), len(b.SubtopologyID)), strings.Compare(a.SubtopologyID, b.SubtopologyID))
	})
	for i := range t.Subtopologies {
		sub := &t.Subtopologies[i]
		if i > 0 && t.Subtopologies[i-1].SubtopologyID == sub.SubtopologyID {
			return nil, invalid("two subtopologies have the id %.64q", sub.SubtopologyID)
		}
		if err := validateSubtopology(sub); err != nil {
			return nil, err
		}
		for _, name := range Inputs(sub) {
			if reader, ok := t.readers[name]; ok && reader != sub.SubtopologyID {
				return nil, invalid("two subtopologies read topic %s", name)
			}
			t.readers[name] = sub.SubtopologyID
		}
	}
	// Whether a partition count can be derived does not depend on the counts of the source topics.
	counts := t.repartitionCounts(func(string) int32 { return 1 })
	for _, sub := range t.Subtopologies {
		for _, topic := range sub.RepartitionSourceTopics {
			if counts[topic.Topic] == 0 {
				return nil, invalid("repartition topic %s has no partition count, and no source topic leads to it", topic.Topic)
			}
		}
	}
	return t, nil
}

func countReferences(spec Spec) (n int) {
	for _, sub := range spec.Subtopologies {
		n += len(sub.SourceTopics) + len(sub.RepartitionSourceTopics) + len(sub.RepartitionSinkTopics) + len(sub.StateChangelogTopics)
		for _, group := range sub.CopartitionGroups {
			n += max(1, len(group.SourceTopics)+len(group.RepartitionSourceTopics))
		}
	}
	return n
}

func validateSubtopology(sub *Subtopology) error {
	// Every task repeats the id in the group's records.
	if len(sub.SubtopologyID) > metadata.MaxTopicName {
		return invalid("subtopology id %.64q is longer than %d bytes", sub.SubtopologyID, metadata.MaxTopicName)
	}
	if len(sub.SourceTopicRegex) > 0 {
		return fmt.Errorf("%w: source topic patterns need group.protocol=classic", metadata.ErrInvalidRequest)
	}
	for _, name := range topicsOf(sub) {
		if metadata.ValidateTopicName(name) != nil {
			return invalid("%.255q is not a valid topic name", name)
		}
		if metadata.IsInternal(name) {
			return invalid("%s is one of the broker's internal topics", name)
		}
	}
	if len(sub.SourceTopics)+len(sub.RepartitionSourceTopics) == 0 {
		return invalid("subtopology %q reads no topic", sub.SubtopologyID)
	}
	for _, topic := range sub.StateChangelogTopics {
		if topic.NumPartitions != 0 {
			return invalid("changelog topic %s sets a partition count, which must follow from its subtopology", topic.Topic)
		}
	}
	for _, topic := range sub.RepartitionSourceTopics {
		if topic.NumPartitions < 0 {
			return invalid("repartition topic %s has a negative partition count", topic.Topic)
		}
	}
	for _, group := range sub.CopartitionGroups {
		if !indexesWithin(group.SourceTopics, len(sub.SourceTopics)) || len(group.SourceTopicRegex) > 0 ||
			!indexesWithin(group.RepartitionSourceTopics, len(sub.RepartitionSourceTopics)) {
			return invalid("a copartition group refers to a topic that subtopology %q does not read", sub.SubtopologyID)
		}
	}
	return nil
}

func indexesWithin(indexes []int16, length int) bool {
	return !slices.ContainsFunc(indexes, func(i int16) bool { return i < 0 || int(i) >= length })
}

// Inputs returns the source and repartition topics that a subtopology reads.
func Inputs(sub *Subtopology) []string {
	return appendNames(slices.Clone(sub.SourceTopics), sub.RepartitionSourceTopics)
}

func topicsOf(sub *Subtopology) []string {
	return appendNames(append(Inputs(sub), sub.RepartitionSinkTopics...), sub.StateChangelogTopics)
}

func appendNames(names []string, topics []kmsg.TopicInfo) []string {
	for _, topic := range topics {
		names = append(names, topic.Topic)
	}
	return names
}

// Topics returns every topic that the topology names, perhaps more than once.
func (t *Topology) Topics() (names []string) {
	for i := range t.Subtopologies {
		names = append(names, topicsOf(&t.Subtopologies[i])...)
	}
	return names
}

// Reader returns the id of the subtopology that reads a topic.
func (t *Topology) Reader(topic string) (id string, ok bool) {
	id, ok = t.readers[topic]
	return id, ok
}
