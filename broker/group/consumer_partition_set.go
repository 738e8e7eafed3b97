package group

import (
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
		if t := &set[i]; !ascending(t.partitions) {
			// Sort the two parallel slices together, as pairs of partition and epoch.
			both := make([][2]int32, len(t.partitions))
			for j := range both {
				both[j] = [2]int32{t.partitions[j], t.epochs[j]}
			}
			slices.SortStableFunc(both, func(a, b [2]int32) int { return slices.Compare(a[:], b[:]) })
			both = slices.CompactFunc(both, func(a, b [2]int32) bool { return a[0] == b[0] })
			t.partitions, t.epochs = t.partitions[:len(both)], t.epochs[:len(both)]
			for j := range both {
				t.partitions[j], t.epochs[j] = both[j][0], both[j][1]
			}
		}
	}
	slices.SortStableFunc(set, func(a, b assignedTopic) int { return compareTopics(a.topic, b.topic) })
	set = slices.CompactFunc(set, func(a, b assignedTopic) bool { return a.topic == b.topic })
	return slices.DeleteFunc(set, func(t assignedTopic) bool { return len(t.partitions) == 0 })
}

func ascending(list []int32) bool {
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

func (set partitionSet) has(topic metadata.TopicID, index int32) bool {
	_, ok := set.epochOf(topic, index)
	return ok
}

// samePartitions reports whether two sets are equal, ignoring epochs.
func (set partitionSet) samePartitions(other partitionSet) bool {
	return slices.EqualFunc(set, other, func(a, b assignedTopic) bool { return a.topic == b.topic && slices.Equal(a.partitions, b.partitions) })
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
	t.partitions, t.epochs = append(t.partitions, index), append(t.epochs, epoch)
	return set
}

// merged returns the union of two sets.
func (set partitionSet) merged(other partitionSet) partitionSet {
	if len(other) == 0 {
		return set
	}
	all := make(partitionSet, 0, len(set)+len(other))
	for _, t := range set {
		if u, ok := other.find(t.topic); ok {
			t = assignedTopic{t.topic, slices.Concat(t.partitions, u.partitions), slices.Concat(t.epochs, u.epochs)}
		}
		all = append(all, t)
	}
	for _, u := range other {
		if _, ok := set.find(u.topic); !ok {
			all = append(all, u)
		}
	}
	return all.normalized()
}

// withEpoch returns a copy of the set in which every partition has the given epoch.
func (set partitionSet) withEpoch(epoch int32) partitionSet {
	all := make(partitionSet, len(set))
	for i, t := range set {
		epochs := make([]int32, len(t.partitions))
		for j := range epochs {
			epochs[j] = epoch
		}
		all[i] = assignedTopic{t.topic, t.partitions, epochs}
	}
	return all
}

// partition identifies a partition.
type partition struct {
	topic metadata.TopicID
	index int32
}

// each calls do for each partition until it returns false, and reports whether it always
// returned true.
func (set partitionSet) each(do func(partition) bool) bool {
	for _, t := range set {
		for _, index := range t.partitions {
			if !do(partition{t.topic, index}) {
				return false
			}
		}
	}
	return true
}

// compare calls do, in order, for each partition that is in the set (has), in the target assignment a
// (wanted), or in both. epoch is the partition's epoch in the set, or 0 if it is not in the set.
func (set partitionSet) compare(a assignor.Assignment, do func(p partition, epoch int32, has, wanted bool)) {
	for len(set) > 0 || len(a) > 0 {
		// Both lists are sorted by topic. Take the lower topic from the front of the set (order < 0), of a
		// (order > 0), or of both if it is the same.
		order := 0
		switch {
		case len(set) == 0:
			order = 1
		case len(a) == 0:
			order = -1
		default:
			order = compareTopics(set[0].topic, a[0].Topic)
		}
		var t assignedTopic
		var wanted []int32
		topic := metadata.TopicID{}
		if order <= 0 {
			t, set, topic = set[0], set[1:], set[0].topic
		}
		if order >= 0 {
			topic, wanted, a = a[0].Topic, a[0].Partitions, a[1:]
		}
		// Merge the topic's two sorted lists of partitions in the same way. One of them may be empty.
		i, j := 0, 0
		for i < len(t.partitions) || j < len(wanted) {
			switch {
			case j == len(wanted) || i < len(t.partitions) && t.partitions[i] < wanted[j]:
				do(partition{topic, t.partitions[i]}, t.epochs[i], true, false)
				i++
			case i == len(t.partitions) || wanted[j] < t.partitions[i]:
				do(partition{topic, wanted[j]}, 0, false, true)
				j++
			default:
				do(partition{topic, wanted[j]}, t.epochs[i], true, true)
				i++
				j++
			}
		}
	}
}
