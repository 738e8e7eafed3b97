package partset

import (
	"cmp"
	"slices"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/assignor"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// Topic holds a member's partitions of one topic.
type Topic struct {
	Topic      metadata.TopicID
	Partitions []int32 // ascending
	Epochs     []int32 // the member epoch at which each partition was assigned (KIP-1251)
}

// Set is a set of assigned partitions, sorted by topic id, with no empty topics. A set
// is immutable once built, because copies of a member share it. It
// implements reconcile.Assignment.
type Set []Topic

// Normalized sorts the set in place, and removes duplicates and empty topics. A duplicate partition keeps
// its lowest epoch. Of several entries for one topic, only the first is kept.
func (set Set) Normalized() Set {
	for i := range set {
		if t := &set[i]; !IsStrictlyAscending(t.Partitions) {
			t.sortUnique()
		}
	}
	slices.SortStableFunc(set, func(a, b Topic) int { return CompareTopics(a.Topic, b.Topic) })
	set = slices.CompactFunc(set, func(a, b Topic) bool { return a.Topic == b.Topic })
	return slices.DeleteFunc(set, func(t Topic) bool { return len(t.Partitions) == 0 })
}

// sortUnique sorts the partitions together with their epochs, in place. A duplicate partition keeps its
// lowest epoch.
func (t *Topic) sortUnique() {
	type pair struct{ partition, epoch int32 }
	pairs := make([]pair, len(t.Partitions))
	for i := range pairs {
		pairs[i] = pair{t.Partitions[i], t.Epochs[i]}
	}
	slices.SortStableFunc(pairs, func(a, b pair) int {
		return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.epoch, b.epoch))
	})
	pairs = slices.CompactFunc(pairs, func(a, b pair) bool { return a.partition == b.partition })
	t.Partitions, t.Epochs = t.Partitions[:len(pairs)], t.Epochs[:len(pairs)]
	for i, p := range pairs {
		t.Partitions[i], t.Epochs[i] = p.partition, p.epoch
	}
}

func IsStrictlyAscending(list []int32) bool {
	for i := 1; i < len(list); i++ {
		if list[i-1] >= list[i] {
			return false
		}
	}
	return true
}

func (set Set) find(topic metadata.TopicID) (Topic, bool) {
	i, ok := slices.BinarySearchFunc(set, topic, func(t Topic, id metadata.TopicID) int { return CompareTopics(t.Topic, id) })
	if !ok {
		return Topic{}, false
	}
	return set[i], true
}

// EpochOf returns the epoch at which a partition was assigned.
func (set Set) EpochOf(topic metadata.TopicID, index int32) (epoch int32, ok bool) {
	t, _ := set.find(topic)
	i, ok := slices.BinarySearch(t.Partitions, index)
	if !ok {
		return 0, false
	}
	return t.Epochs[i], true
}

func (set Set) Contains(topic metadata.TopicID, index int32) bool {
	_, ok := set.EpochOf(topic, index)
	return ok
}

// SamePartitions reports whether two sets are equal, ignoring epochs.
func (set Set) SamePartitions(other Set) bool {
	return slices.EqualFunc(set, other, func(a, b Topic) bool {
		return a.Topic == b.Topic && slices.Equal(a.Partitions, b.Partitions)
	})
}

func (set Set) Empty() bool { return len(set) == 0 }

func (set Set) Equal(other Set) bool {
	return slices.EqualFunc(set, other, func(a, b Topic) bool {
		return a.Topic == b.Topic && slices.Equal(a.Partitions, b.Partitions) && slices.Equal(a.Epochs, b.Epochs)
	})
}

// Add appends a partition, which must sort after all those in the set.
func (set Set) Add(topic metadata.TopicID, index, epoch int32) Set {
	if n := len(set); n == 0 || set[n-1].Topic != topic {
		set = append(set, Topic{Topic: topic})
	}
	t := &set[len(set)-1]
	t.Partitions = append(t.Partitions, index)
	t.Epochs = append(t.Epochs, epoch)
	return set
}

// Union returns the union of two sets.
func (set Set) Union(other Set) Set {
	if len(other) == 0 {
		return set
	}
	result := make(Set, 0, len(set)+len(other))
	for _, t := range set {
		if u, ok := other.find(t.Topic); ok {
			t = Topic{t.Topic, slices.Concat(t.Partitions, u.Partitions), slices.Concat(t.Epochs, u.Epochs)}
		}
		result = append(result, t)
	}
	for _, u := range other {
		if _, ok := set.find(u.Topic); !ok {
			result = append(result, u)
		}
	}
	return result.Normalized()
}

// WithEpoch returns a copy of the set in which every partition has the given epoch.
func (set Set) WithEpoch(epoch int32) Set {
	result := make(Set, len(set))
	for i, t := range set {
		result[i] = Topic{t.Topic, t.Partitions, slices.Repeat([]int32{epoch}, len(t.Partitions))}
	}
	return result
}

// Partition identifies a partition.
type Partition struct {
	Topic metadata.TopicID
	Index int32
}

// Each calls yield for each partition until it returns false, and reports whether it always
// returned true.
func (set Set) Each(yield func(Partition) bool) bool {
	for _, t := range set {
		for _, index := range t.Partitions {
			if !yield(Partition{t.Topic, index}) {
				return false
			}
		}
	}
	return true
}

// MergeWithTarget calls visit, in order, for each partition that is in the set, in the target assignment, or in both.
// epoch is the partition's epoch in the set, or 0 if it is not in the set.
func (set Set) MergeWithTarget(target assignor.Assignment, visit func(p Partition, epoch int32, inSet, inTarget bool)) {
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
			order = CompareTopics(set[0].Topic, target[0].Topic)
		}
		var assigned Topic
		var targetPartitions []int32
		topic := metadata.TopicID{}
		if order <= 0 {
			assigned = set[0]
			topic = assigned.Topic
			set = set[1:]
		}
		if order >= 0 {
			topic = target[0].Topic
			targetPartitions = target[0].Partitions
			target = target[1:]
		}
		// Merge the topic's two sorted lists of partitions in the same way. One of them may be empty.
		i, j := 0, 0
		for i < len(assigned.Partitions) || j < len(targetPartitions) {
			switch {
			case j == len(targetPartitions) || (i < len(assigned.Partitions) && assigned.Partitions[i] < targetPartitions[j]):
				visit(Partition{topic, assigned.Partitions[i]}, assigned.Epochs[i], true, false)
				i++
			case i == len(assigned.Partitions) || targetPartitions[j] < assigned.Partitions[i]:
				visit(Partition{topic, targetPartitions[j]}, 0, false, true)
				j++
			default:
				visit(Partition{topic, targetPartitions[j]}, assigned.Epochs[i], true, true)
				i++
				j++
			}
		}
	}
}

func CompareTopics(a, b metadata.TopicID) int { return slices.Compare(a[:], b[:]) }

// ToTarget converts the set to a target assignment.
func (set Set) ToTarget() (a assignor.Assignment) {
	a = slices.Grow(a, len(set))
	for _, t := range set {
		a = append(a, assignor.TopicPartitions{Topic: t.Topic, Partitions: t.Partitions})
	}
	return a
}
