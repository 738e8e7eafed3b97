package metadata

import (
	"slices"
	"testing"
)

func TestUnderReplicatedIndexAndLookups(t *testing.T) {
	id, all := TopicID{1}, []NodeID{1, 2, 3}
	var m Image
	apply := func(want []int32, records ...Record) {
		t.Helper()
		var err error
		if m, _, err = Apply(m, m.Offset()+1, records); err != nil {
			t.Fatal(err)
		}
		var got []int32
		for p := range m.UnderReplicated() {
			got = append(got, p.Index)
		}
		if !slices.Equal(got, want) {
			t.Errorf("under-replicated partitions %v, want %v", got, want)
		}
	}
	apply([]int32{1}, &AddTopic{ID: id, Name: "t"},
		&Partition{Topic: id, Index: 0, Replicas: all, ISR: all, Leader: 1},
		&Partition{Topic: id, Index: 1, Replicas: all, ISR: all[:2], Leader: 1},
		&Partition{Topic: id, Index: 2, Replicas: all, ISR: all[:2], Adding: all[2:], Leader: 1})
	apply([]int32{0},
		&Partition{Topic: id, Index: 0, Replicas: all, ISR: all[:1], Leader: 1, Epoch: 1},
		&Partition{Topic: id, Index: 1, Replicas: all, ISR: all, Leader: 1, Epoch: 1})
	if n := testing.AllocsPerRun(10, func() {
		m.Topic("t")
		m.TopicByID(id)
		m.Partition(id, 1)
		m.PlannedMove(id, 1)
	}); n > 0 {
		t.Errorf("lookups make %v allocations, want 0", n)
	}
	apply(nil, &RemoveTopic{id})
}
