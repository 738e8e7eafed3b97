package group

import (
	"cmp"
	"slices"

	"github.com/pawlbroker/pawl/broker/group/assignor"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// assignedTopic holds a member's partitions of one topic.
type assignedTopic struct {
	topic      metadata.TopicID
	partitions []int32 // ascending
	epochs     []int32 // the member epoch at which each partition was assigned (KIP-1251)
}

// partitionSet is a set of assigned partitions, sorted by topic id, with no empty topics. A set
// is immutable once built, because copies of a member share it. It
// implements reconcile.Assignment.
type partitionSet []assignedTopic

// normalized sorts the set in place, and removes duplicates and empty topics. A duplicate partition keeps
// its lowest epoch. Of several entries for one topic, only the first is kept.
func (set partitionSet) normalized() partitionSet {
	for i := range set {
		if t := &set[i]; !isStrictlyAscending(t.partitions) {
			t.sortUnique()
		}
	}
	slices.SortStableFunc(set, func(a, b assignedTopic) int { return compareTopics(a.topic, b.topic) })
	set = slices.CompactFunc(set, func(a, b assignedTopic) bool { return a.topic == b.topic })
	return slices.DeleteFunc(set, func(t assignedTopic) bool { return len(t.partitions) == 0 })
}

// sortUnique sorts the partitions together with their epochs, in place. A duplicate partition keeps its
// lowest epoch.
func (t *assignedTopic) sortUnique() {
	type pair struct{ partition, epoch int32 }
	pairs := make([]pair, len(t.partitions))
	for i := range pairs {
		pairs[i] = pair{t.partitions[i], t.epochs[i]}
	}
	slices.SortStableFunc(pairs, func(a, b pair) int {
		return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.epoch, b.epoch))
	})
	pairs = slices.CompactFunc(pairs, func(a, b pair) bool { return a.partition == b.partition })
	t.partitions, t.epochs = t.partitions[:len(pairs)], t.epochs[:len(pairs)]
	for i, p := range pairs {
		t.partitions[i], t.epochs[i] = p.partition, p.epoch
	}
}

func isStrictlyAscending(list []int32) bool {
	for i := 1; i < len(list); i++ {
		if list[i-1] >= list[i] {
			return false
		}
	}
	return true
}

func (set partitionSet) find(topic metadata.TopicID) (assignedTopic, bool) {
	i, ok := slices.BinarySearchFunc(set, topic, func(t assignedTopic, id metadata.TopicID) int { return compareTopics(t.topic, id) })
	if !ok {
		return assignedTopic{}, false
	}
	return set[i], true
}

// epochOf returns the epoch at which a partition was assigned.
func (set partitionSet) epochOf(topic metadata.TopicID, index int32) (epoch int32, ok bool) {
	t, _ := set.find(topic)
	i, ok := slices.BinarySearch(t.partitions, index)
	if !ok {
		return 0, false
	}
	return t.epochs[i], true
}

func (set partitionSet) contains(topic metadata.TopicID, index int32) bool {
	_, ok := set.epochOf(topic, index)
	return ok
}

// samePartitions reports whether two sets are equal, ignoring epochs.
func (set partitionSet) samePartitions(other partitionSet) bool {
	return slices.EqualFunc(set, other, func(a, b assignedTopic) bool {
		return a.topic == b.topic && slices.Equal(a.partitions, b.partitions)
	})
}

func (set partitionSet) Empty() bool { return len(set) == 0 }

func (set partitionSet) Equal(other partitionSet) bool {
	return slices.EqualFunc(set, other, func(a, b assignedTopic) bool {
		return a.topic == b.topic && slices.Equal(a.partitions, b.partitions) && slices.Equal(a.epochs, b.epochs)
	})
}

// add appends a partition, which must sort after all those in the set.
func (set partitionSet) add(topic metadata.TopicID, index, epoch int32) partitionSet {
	if n := len(set); n == 0 || set[n-1].topic != topic {
		set = append(set, assignedTopic{topic: topic})
	}
	t := &set[len(set)-1]
	t.partitions = append(t.partitions, index)
	t.epochs = append(t.epochs, epoch)
	return set
}

// union returns the union of two sets.
func (set partitionSet) union(other partitionSet) partitionSet {
	if len(other) == 0 {
		return set
	}
	result := make(partitionSet, 0, len(set)+len(other))
	for _, t := range set {
		if u, ok := other.find(t.topic); ok {
			t = assignedTopic{t.topic, slices.Concat(t.partitions, u.partitions), slices.Concat(t.epochs, u.epochs)}
		}
		result = append(result, t)
	}
	for _, u := range other {
		if _, ok := set.find(u.topic); !ok {
			result = append(result, u)
		}
	}
	return result.normalized()
}

// withEpoch returns a copy of the set in which every partition has the given epoch.
func (set partitionSet) withEpoch(epoch int32) partitionSet {
	result := make(partitionSet, len(set))
	for i, t := range set {
		epochs := make([]int32, len(t.partitions))
		for j := range epochs {
			epochs[j] = epoch
		}
		result[i] = assignedTopic{t.topic, t.partitions, epochs}
	}
	return result
}

// partition identifies a partition.
type partition struct {
	topic metadata.TopicID
	index int32
}

// each calls yield for each partition until it returns false, and reports whether it always
// returned true.
func (set partitionSet) each(yield func(partition) bool) bool {
	for _, t := range set {
		for _, index := range t.partitions {
			if !yield(partition{t.topic, index}) {
				return false
			}
		}
	}
	return true
}

// mergeWithTarget calls visit, in order, for each partition that is in the set, in the target assignment, or in both.
// epoch is the partition's epoch in the set, or 0 if it is not in the set.
func (set partitionSet) mergeWithTarget(target assignor.Assignment, visit func(p partition, epoch int32, inSet, inTarget bool)) {
	for len(set) > 0 || len(target) > 0 {
		// Both lists are sorted by topic. Take the lower topic from the front of the set (order < 0), of the
		// target (order > 0), or of both if it is the same.
		order := 0
		switch {
		case len(set) == 0:
			order = 1
		case len(target) == 0:
			order = -1
		default:
			order = compareTopics(set[0].topic, target[0].Topic)
		}
		var assigned assignedTopic
		var targetPartitions []int32
		topic := metadata.TopicID{}
		if order <= 0 {
			assigned = set[0]
			topic = assigned.topic
			set = set[1:]
		}
		if order >= 0 {
			topic = target[0].Topic
			targetPartitions = target[0].Partitions
			target = target[1:]
		}
		// Merge the topic's two sorted lists of partitions in the same way. One of them may be empty.
		i, j := 0, 0
		for i < len(assigned.partitions) || j < len(targetPartitions) {
			switch {
			case j == len(targetPartitions) || (i < len(assigned.partitions) && assigned.partitions[i] < targetPartitions[j]):
				visit(partition{topic, assigned.partitions[i]}, assigned.epochs[i], true, false)
				i++
			case i == len(assigned.partitions) || targetPartitions[j] < assigned.partitions[i]:
				visit(partition{topic, targetPartitions[j]}, 0, false, true)
				j++
			default:
				visit(partition{topic, targetPartitions[j]}, assigned.epochs[i], true, true)
				i++
				j++
			}
		}
	}
}
