package share

import (
	"maps"
	"slices"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/assignor"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// assignorName is Kafka's name for the only assignor of share groups.
const assignorName = "simple"

// assignorInput is all that a target assignment depends on, except the previous one.
type assignorInput struct {
	members []string          // sorted ids
	topics  []assignableTopic // sorted by id
}

// assignableTopic is a subscribed topic with initialized partitions.
type assignableTopic struct {
	id          metadata.TopicID
	partitions  []int32 // ascending, and not empty
	subscribers []int   // ascending indexes into members, and not empty
}

func (g *group) assignorInput() assignorInput {
	in := assignorInput{members: slices.Sorted(maps.Keys(g.members))}
	byName := map[string][]int{}
	for i, id := range in.members {
		for _, name := range g.members[id].topicNames {
			byName[name] = append(byName[name], i)
		}
	}
	subscribers := map[metadata.TopicID][]int{}
	for name, members := range byName { //pawl:unordered each topic has one name
		if t, ok := g.Shard.Image.Topic(name); ok && len(g.topics[t.ID].initialized) > 0 {
			subscribers[t.ID] = members
		}
	}
	for _, id := range slices.SortedFunc(maps.Keys(subscribers), partset.CompareTopics) { //pawl:total-order the keys of a map are distinct
		in.topics = append(in.topics, assignableTopic{id, g.topics[id].initialized, subscribers[id]})
	}
	return in
}

func (in assignorInput) hash() int64 {
	h := shard.InitialHash.AddInt(int64(len(in.members)))
	for _, id := range in.members {
		h = h.AddString(id)
	}
	for _, t := range in.topics {
		h = h.AddString(string(t.id[:])).AddInt(int64(len(t.partitions))).AddInt(int64(len(t.subscribers)))
		for _, index := range t.partitions {
			h = h.AddInt(int64(index))
		}
		for _, member := range t.subscribers {
			h = h.AddInt(int64(member))
		}
	}
	return int64(h)
}

// assign returns the members' assignments, in order. Each topic is assigned on its own. If it has more
// partitions than subscribers, the partitions are spread over the subscribers, and otherwise the subscribers
// over the partitions. So every partition has a member and every subscriber a partition.
func (in assignorInput) assign(previous map[string]assignor.Assignment) []assignor.Assignment {
	assignments := make([]assignor.Assignment, len(in.members))
	topicsOf := make([]int, len(in.members))
	for _, t := range in.topics {
		for _, member := range t.subscribers {
			topicsOf[member]++
		}
	}
	for member, topics := range topicsOf {
		assignments[member] = slices.Grow(assignments[member], topics)
	}
	rotation := 0 // varies the members that get a topic's remainder
	for _, t := range in.topics {
		previousOf := func(subscriber int) []int32 { return previous[in.members[t.subscribers[subscriber]]].Of(t.id) }
		for subscriber, partitions := range t.assign(previousOf, rotation) {
			member := t.subscribers[subscriber]
			assignments[member] = append(assignments[member], assignor.TopicPartitions{Topic: t.id, Partitions: partitions})
		}
		rotation += len(t.partitions)
	}
	return assignments
}

// assign returns the partitions of each subscriber, and keeps as much of the previous assignment as it can.
func (t assignableTopic) assign(previousOf func(subscriber int) []int32, rotation int) [][]int32 {
	// Index the previous assignment in both directions, by position in t.subscribers and t.partitions. Only the
	// longer of the two lists is used below.
	subscriberOf := slices.Repeat([]int{noBin}, len(t.partitions))
	partitionOf := slices.Repeat([]int{noBin}, len(t.subscribers))
	for subscriber := range t.subscribers {
		for _, index := range previousOf(subscriber) {
			if partition, ok := slices.BinarySearch(t.partitions, index); ok {
				subscriberOf[partition], partitionOf[subscriber] = subscriber, partition
			}
		}
	}
	assigned := make([][]int32, len(t.subscribers))
	if len(t.partitions) > len(t.subscribers) {
		spreadEvenly(subscriberOf, len(t.subscribers), rotation)
		for partition, subscriber := range subscriberOf {
			assigned[subscriber] = append(assigned[subscriber], t.partitions[partition])
		}
	} else {
		spreadEvenly(partitionOf, len(t.partitions), rotation)
		for subscriber, partition := range partitionOf {
			assigned[subscriber] = t.partitions[partition : partition+1 : partition+1]
		}
	}
	return assigned
}

// noBin marks an item that is in no bin yet.
const noBin = -1

// spreadEvenly puts each item in a bin so that the bins' sizes differ by at most one, and moves as few as
// possible. binOf has each item's bin or noBin, and is updated in place. The items that need a new bin fill
// the bins in order, starting at rotation modulo bins.
//
// For example, with two bins, binOf [0 0 0 0 noBin] becomes [0 0 0 1 1].
func spreadEvenly(binOf []int, bins, rotation int) {
	quota, remainder := len(binOf)/bins, len(binOf)%bins
	sizes := make([]int, bins)
	// tryAdd counts an item in a bin, if the bin is below its quota or may take one of the remainder.
	tryAdd := func(bin int) bool {
		if sizes[bin] == quota && remainder > 0 {
			remainder--
		} else if sizes[bin] >= quota {
			return false
		}
		sizes[bin]++
		return true
	}
	// An item stays in its bin while that has room.
	var unplaced []int
	for item, bin := range binOf {
		if kept := bin != noBin && tryAdd(bin); !kept {
			unplaced = append(unplaced, item)
		}
	}
	bin := rotation % bins
	for _, item := range unplaced {
		for !tryAdd(bin) {
			bin = (bin + 1) % bins
		}
		binOf[item] = bin
	}
}
