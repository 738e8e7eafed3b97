package share

import (
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/sharestate"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// topicStates lists the topics for which the share coordinator may have state of a group. A topic is added
// before any of its partitions is initialized, and removed after all are deleted. It is immutable: the
// methods return a modified copy.
type topicStates map[metadata.TopicID]topicState

type topicState struct {
	name        string
	initialized []int32 // the partitions that are known to have state, ascending
	deleting    bool    // the state is being deleted, and the lists are empty
	// initializing has the partitions that existed when the group first subscribed to the topic, until they are
	// initialized. Only they start at share.auto.offset.reset. It is ascending.
	initializing []int32
}

// isKnown reports whether the group has begun to consume the topic.
func (t topicState) isKnown() bool { return len(t.initialized)+len(t.initializing) > 0 }

// firstOffset returns the start offset of a partition that has no state, or -1 for share.auto.offset.reset. With
// "latest", an added partition would lose the records that precede its first fetch (KAFKA-20742).
func (t topicState) firstOffset(index int32) record.Offset {
	if _, ok := slices.BinarySearch(t.initializing, index); ok {
		return -1
	}
	return 0
}

func (t topicState) isInitialized(index int32) bool {
	_, ok := slices.BinarySearch(t.initialized, index)
	return ok
}

// idsWhere returns the sorted ids of the matching topics.
func (ts topicStates) idsWhere(match func(metadata.TopicID, topicState) bool) []metadata.TopicID {
	return slices.DeleteFunc(ts.ids(), func(id metadata.TopicID) bool { return !match(id, ts[id]) })
}

func (ts topicStates) ids() []metadata.TopicID {
	return slices.SortedFunc(maps.Keys(ts), partset.CompareTopics) //pawl:total-order the keys of a map are distinct
}

func (ts topicStates) clone() topicStates {
	next := make(topicStates, len(ts))
	maps.Copy(next, ts)
	return next
}

// withTopicsOf adds the topics of the share partitions, which must be in the image.
func (ts topicStates) withTopicsOf(keys []sharestate.Key, image metadata.Image) topicStates {
	next := ts.clone()
	for _, k := range keys {
		if _, ok := next[k.TopicID]; !ok {
			t, _ := image.TopicByID(k.TopicID)
			next[k.TopicID] = topicState{name: t.Name}
		}
	}
	return next
}

// withSubscribed adds the named topics that exist and are not known yet. No topic may be in deletion.
func (ts topicStates) withSubscribed(names []string, image metadata.Image) topicStates {
	next := ts.clone()
	for _, name := range names {
		if t, ok := image.Topic(name); ok && !ts[t.ID].isKnown() {
			added := topicState{name: name}
			for index := range t.Partitions {
				added.initializing = append(added.initializing, index)
			}
			next[t.ID] = added
		}
	}
	return next
}

// withInitialized marks share partitions as initialized. Their topics must be listed.
func (ts topicStates) withInitialized(keys []sharestate.Key) topicStates {
	added := map[metadata.TopicID][]int32{}
	for _, k := range keys {
		added[k.TopicID] = append(added[k.TopicID], k.Partition)
	}
	next := ts.clone()
	for id, indexes := range added { //pawl:unordered each entry is updated independently
		indexes = append(indexes, ts[id].initialized...)
		slices.Sort(indexes)
		t := topicState{name: ts[id].name, initialized: slices.Compact(indexes)}
		t.initializing = slices.DeleteFunc(slices.Clone(ts[id].initializing), t.isInitialized)
		next[id] = t
	}
	return next
}

func (ts topicStates) withDeleting(ids []metadata.TopicID) topicStates {
	next := ts.clone()
	for _, id := range ids {
		next[id] = topicState{name: ts[id].name, deleting: true}
	}
	return next
}

func (ts topicStates) without(ids []metadata.TopicID) topicStates {
	next := ts.clone()
	for _, id := range ids {
		delete(next, id)
	}
	return next
}

// putTopics appends the record that sets the group's topics, if they differ.
func (g *group) putTopics(next topicStates, out *shard.Output) {
	if value := next.encode(); !slices.Equal(value, g.topics.encode()) {
		g.Write(format.ShareTopics, "", value, out)
	}
}
