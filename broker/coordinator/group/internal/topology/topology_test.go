package topology

import (
	"errors"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// joinSpec repartitions topic a, and joins it with topic b.
func joinSpec() Spec {
	return Spec{Subtopologies: []Subtopology{
		{SubtopologyID: "0", SourceTopics: []string{"a"}, RepartitionSinkTopics: []string{"r"}},
		{
			SubtopologyID: "1", SourceTopics: []string{"b"},
			RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "r"}}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "c"}},
			CopartitionGroups: []CopartitionGroup{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}},
		},
	}}
}

func TestInvalidTopologies(t *testing.T) {
	for name, edit := range map[string]func(first, second *Subtopology){
		"duplicate id":         func(first, _ *Subtopology) { first.SubtopologyID = "1" },
		"invalid name":         func(first, _ *Subtopology) { first.SourceTopics[0] = "a/b" },
		"broker's topic":       func(first, _ *Subtopology) { first.SourceTopics[0] = metadata.ConsumerOffsets },
		"no input":             func(first, _ *Subtopology) { first.SourceTopics = nil },
		"two readers":          func(first, _ *Subtopology) { first.SourceTopics[0] = "b" },
		"no writer":            func(first, _ *Subtopology) { first.RepartitionSinkTopics = nil },
		"too many topics":      func(first, _ *Subtopology) { first.SourceTopics = make([]string, maxReferences) },
		"changelog partitions": func(_, second *Subtopology) { second.StateChangelogTopics[0].NumPartitions = 1 },
		"negative partitions":  func(_, second *Subtopology) { second.RepartitionSourceTopics[0].NumPartitions = -1 },
		"copartition index":    func(_, second *Subtopology) { second.CopartitionGroups[0].SourceTopics[0] = 1 },
		"cycle without a source": func(first, second *Subtopology) {
			first.SourceTopics, first.RepartitionSourceTopics = nil, []kmsg.TopicInfo{{Topic: "back"}}
			second.SourceTopics, second.CopartitionGroups, second.RepartitionSinkTopics = nil, nil, []string{"back"}
		},
	} {
		spec := joinSpec()
		edit(&spec.Subtopologies[0], &spec.Subtopologies[1])
		if _, err := New(spec); !errors.Is(err, wire.ErrInvalidTopology) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestResolve(t *testing.T) {
	type counts = map[string]int32
	const ready = -1
	for name, tc := range map[string]struct {
		edit           func(first, second *Subtopology)
		existing       counts
		status         int8
		tasks, missing counts
	}{
		"missing source":   {existing: counts{"a": 3}, status: MissingSourceTopics},
		"copartitioned":    {existing: counts{"a": 3, "b": 2}, status: MissingInternalTopics, tasks: counts{"0": 3, "1": 2}, missing: counts{"r": 2, "c": 2}},
		"ready":            {existing: counts{"a": 3, "b": 2, "r": 2, "c": 2}, status: ready, tasks: counts{"0": 3, "1": 2}},
		"source has grown": {existing: counts{"a": 3, "b": 4, "r": 2, "c": 2}, status: IncorrectlyPartitioned},
		"merged": {
			edit:     func(_, second *Subtopology) { second.CopartitionGroups = nil },
			existing: counts{"a": 3, "b": 2, "c": 3}, status: MissingInternalTopics, tasks: counts{"0": 3, "1": 3}, missing: counts{"r": 3},
		},
		"fixed count conflicts": {
			edit:     func(_, second *Subtopology) { second.RepartitionSourceTopics[0].NumPartitions = 5 },
			existing: counts{"a": 3, "b": 2}, status: IncorrectlyPartitioned,
		},
		"foreign-key join": {
			edit: func(first, second *Subtopology) {
				second.RepartitionSinkTopics = []string{"back"}
				first.RepartitionSourceTopics, first.CopartitionGroups = []kmsg.TopicInfo{{Topic: "back"}}, second.CopartitionGroups
			},
			existing: counts{"a": 3, "b": 5}, status: MissingInternalTopics, tasks: counts{"0": 3, "1": 5}, missing: counts{"r": 5, "back": 3, "c": 5},
		},
	} {
		spec := joinSpec()
		if tc.edit != nil {
			tc.edit(&spec.Subtopologies[0], &spec.Subtopologies[1])
		}
		topology, err := New(spec)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		layout := topology.Resolve(func(name string) int32 { return tc.existing[name] })
		status, missing := int8(ready), counts{}
		if layout.Problem != nil {
			status = layout.Problem.StatusCode
		}
		for _, topic := range layout.Missing {
			missing[topic.Topic] = topic.NumPartitions
		}
		if status != tc.status || !maps.Equal(layout.Tasks, tc.tasks) || !maps.Equal(missing, tc.missing) {
			t.Errorf("%s: status %d, tasks %v and missing %v", name, status, layout.Tasks, missing)
		}
	}
}
