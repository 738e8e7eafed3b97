package metadata

import (
	"errors"
	"testing"
)

func TestReplicaDirs(t *testing.T) {
	topic, first, second := TopicID{1}, DirID{1}, DirID{2}
	partition := func(epoch PartitionEpoch, replicas ...NodeID) *Partition {
		return &Partition{Topic: topic, Replicas: replicas, Leader: NoNode, Epoch: epoch}
	}
	apply := func(m Image, records ...Record) Image {
		t.Helper()
		decoded, err := Decode(Encode(records))
		if err == nil {
			m, _, err = Apply(m, m.Offset()+1, decoded)
		}
		if err != nil {
			t.Fatal(err)
		}
		if restored, _, err := Restore(Image{}, m.Offset(), m.Records()); err != nil || restored.Hash() != m.Hash() {
			t.Fatalf("the snapshot after %v differs from the image: %v", records, err)
		}
		return m
	}
	dirs := &LogDirs{Node: 1, Version: 1, Dirs: []LogDir{{ID: first}, {ID: second, Full: true}}}

	unassigned := apply(Image{}, &AddTopic{ID: topic, Name: "t"}, partition(0, 1, 2), dirs)
	assigned := apply(unassigned, &ReplicaDir{Node: 1, Topic: topic, Dir: second})
	for name, c := range map[string]struct {
		image Image
		want  LogDir
	}{
		"unassigned":        {unassigned, dirs.Dirs[0]},
		"assigned":          {assigned, dirs.Dirs[1]},
		"assigned back":     {apply(assigned, &ReplicaDir{Node: 1, Topic: topic}), dirs.Dirs[0]},
		"directory gone":    {apply(assigned, &LogDirs{Node: 1, Version: 2, Dirs: dirs.Dirs[:1]}), LogDir{ID: second, Offline: true}},
		"removed and added": {apply(assigned, partition(1, 2), partition(2, 1, 2)), dirs.Dirs[0]},
		"topic deleted":     {apply(assigned, &RemoveTopic{topic}), dirs.Dirs[0]},
	} {
		if got := c.image.DirState(1, topic, 0); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
	for _, r := range []Record{&ReplicaDir{Node: 2, Topic: topic, Dir: second}, &ReplicaDir{Node: 1, Topic: topic, Index: 1, Dir: second}} {
		if _, _, err := Apply(assigned, 9, []Record{r}); !errors.Is(err, ErrInapplicable) {
			t.Errorf("%v: %v", r, err)
		}
	}
}
