package group

import (
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/internal/coordinators/sharestate"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// shareTopics lists the topics for which the share coordinator may have state of a group. A topic is added
// before any of its partitions is initialized, and removed after all are deleted. It is immutable: the
// methods return a modified copy.
type shareTopics map[metadata.TopicID]shareTopic

type shareTopic struct {
	name        string
	initialized []int32 // the partitions that are known to have state, ascending
	deleting    bool    // the state is being deleted, and initialized is empty
}

func (t shareTopic) isInitialized(index int32) bool {
	_, ok := slices.BinarySearch(t.initialized, index)
	return ok
}

// idsWhere returns the sorted ids of the matching topics.
func (ts shareTopics) idsWhere(match func(metadata.TopicID, shareTopic) bool) []metadata.TopicID {
	return slices.DeleteFunc(ts.ids(), func(id metadata.TopicID) bool { return !match(id, ts[id]) })
}

func (ts shareTopics) ids() []metadata.TopicID {
	return slices.SortedFunc(maps.Keys(ts), compareTopics) //pawl:total-order the keys of a map are distinct
}

func (ts shareTopics) clone() shareTopics {
	next := make(shareTopics, len(ts))
	maps.Copy(next, ts)
	return next
}

// withTopicsOf adds the topics of the share partitions, which must be in the image.
func (ts shareTopics) withTopicsOf(keys []sharestate.Key, image metadata.Image) shareTopics {
	next := ts.clone()
	for _, k := range keys {
		if _, ok := next[k.TopicID]; !ok {
			t, _ := image.TopicByID(k.TopicID)
			next[k.TopicID] = shareTopic{name: t.Name}
		}
	}
	return next
}

// withInitialized marks share partitions as initialized. Their topics must be listed.
func (ts shareTopics) withInitialized(keys []sharestate.Key) shareTopics {
	added := map[metadata.TopicID][]int32{}
	for _, k := range keys {
		added[k.TopicID] = append(added[k.TopicID], k.Partition)
	}
	next := ts.clone()
	for id, indexes := range added { //pawl:unordered each entry is updated independently
		indexes = append(indexes, ts[id].initialized...)
		slices.Sort(indexes)
		next[id] = shareTopic{name: ts[id].name, initialized: slices.Compact(indexes)}
	}
	return next
}

func (ts shareTopics) withDeleting(ids []metadata.TopicID) shareTopics {
	next := ts.clone()
	for _, id := range ids {
		next[id] = shareTopic{name: ts[id].name, deleting: true}
	}
	return next
}

func (ts shareTopics) without(ids []metadata.TopicID) shareTopics {
	next := ts.clone()
	for _, id := range ids {
		delete(next, id)
	}
	return next
}

// putTopics appends the record that sets the group's topics, if they differ.
func (g *shareGroup) putTopics(next shareTopics, out *Out) {
	if value := next.encode(); !slices.Equal(value, g.topics.encode()) {
		out.Records = append(out.Records, shareKey{kind: shareTopicsKey, group: g.id}.record(value))
	}
}
