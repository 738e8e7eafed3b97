package share

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/assignor"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/metadata"
)

func drawShareInput(t *rapid.T) assignorInput {
	var in assignorInput
	for i := range rapid.IntRange(1, 9).Draw(t, "members") {
		in.members = append(in.members, fmt.Sprint("m", i))
	}
	for i := range rapid.ByteRange(1, 3).Draw(t, "topics") {
		in.topics = append(in.topics, assignableTopic{
			id:          metadata.TopicID{i},
			partitions:  slices.Sorted(slices.Values(rapid.SliceOfNDistinct(rapid.Int32Range(0, 11), 1, 12, rapid.ID).Draw(t, "partitions"))),
			subscribers: slices.Sorted(slices.Values(rapid.SliceOfNDistinct(rapid.IntRange(0, len(in.members)-1), 1, len(in.members), rapid.ID).Draw(t, "subscribers"))),
		})
	}
	return in
}

func TestShareAssignmentIsCompleteBalancedAndSticky(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		previous := map[string]assignor.Assignment{}
		for range 3 {
			in := drawShareInput(t)
			got := in.assign(previous)
			for _, topic := range in.topics {
				var perMember []int
				perPartition := make([]int, len(topic.partitions))
				for member, a := range got {
					partitions := a.Of(topic.id)
					if slices.Contains(topic.subscribers, member) != (len(partitions) > 0) || !partset.IsStrictlyAscending(partitions) {
						t.Fatalf("member %d has %v of %+v", member, partitions, topic)
					}
					if len(partitions) > 0 {
						perMember = append(perMember, len(partitions))
					}
					for _, index := range partitions {
						perPartition[slices.Index(topic.partitions, index)]++
					}
				}
				if slices.Min(perPartition) == 0 || slices.Max(perPartition)-slices.Min(perPartition) > 1 || slices.Max(perMember)-slices.Min(perMember) > 1 {
					t.Fatalf("members per partition %v, partitions per member %v", perPartition, perMember)
				}
			}
			for i, id := range in.members {
				previous[id] = got[i]
			}
			if again := in.assign(previous); !slices.EqualFunc(got, again, assignor.Assignment.Equal) {
				t.Fatalf("the same input moved %v to %v", got, again)
			}
		}
	})
}

func TestSpreadEvenlyMovesOnlyTheSurplus(t *testing.T) {
	binOf := []int{0, 1, 0, 1, 0, 1, 0}
	spreadEvenly(binOf, 3, 0)
	if want := []int{0, 1, 0, 1, 0, 2, 2}; !slices.Equal(binOf, want) {
		t.Errorf("got %v, want %v", binOf, want)
	}
}
