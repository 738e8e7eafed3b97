package group

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/group/assignor"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// held is partitions of one topic that a member has, ascending, and the epoch at which it
// got each of them.
type held struct {
	topic      metadata.TopicID
	partitions []int32
	epochs     []int32
}

// holding is what a member has, by topic. Nothing in it ever changes: members share it.
type holding []held

// ordered is h in order, whatever order it came in.
func (h holding) ordered() holding {
	for i := range h {
		if t := &h[i]; !ascending(t.partitions) {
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
	slices.SortStableFunc(h, func(a, b held) int { return compareTopics(a.topic, b.topic) })
	h = slices.CompactFunc(h, func(a, b held) bool { return a.topic == b.topic })
	return slices.DeleteFunc(h, func(t held) bool { return len(t.partitions) == 0 })
}

func ascending(list []int32) bool {
	for i := 1; i < len(list); i++ {
		if list[i-1] >= list[i] {
			return false
		}
	}
	return true
}

func (h holding) find(topic metadata.TopicID) (held, bool) {
	i, ok := slices.BinarySearchFunc(h, topic, func(t held, id metadata.TopicID) int { return compareTopics(t.topic, id) })
	if !ok {
		return held{}, false
	}
	return h[i], true
}

// epochOf is the epoch at which a partition was given.
func (h holding) epochOf(topic metadata.TopicID, index int32) (epoch int32, ok bool) {
	t, _ := h.find(topic)
	i, ok := slices.BinarySearch(t.partitions, index)
	if !ok {
		return 0, false
	}
	return t.epochs[i], true
}

func (h holding) has(topic metadata.TopicID, index int32) bool {
	_, ok := h.epochOf(topic, index)
	return ok
}

// samePartitions reports whether two holdings are the same but for epochs.
func (h holding) samePartitions(o holding) bool {
	return slices.EqualFunc(h, o, func(a, b held) bool { return a.topic == b.topic && slices.Equal(a.partitions, b.partitions) })
}

func (h holding) equal(o holding) bool {
	return slices.EqualFunc(h, o, func(a, b held) bool {
		return a.topic == b.topic && slices.Equal(a.partitions, b.partitions) && slices.Equal(a.epochs, b.epochs)
	})
}

// add appends a partition, which comes after all that are in h.
func (h holding) add(topic metadata.TopicID, index, epoch int32) holding {
	if n := len(h); n == 0 || h[n-1].topic != topic {
		h = append(h, held{topic: topic})
	}
	t := &h[len(h)-1]
	t.partitions, t.epochs = append(t.partitions, index), append(t.epochs, epoch)
	return h
}

// merged is what is in h or in o, or in both.
func (h holding) merged(o holding) holding {
	if len(o) == 0 {
		return h
	}
	all := make(holding, 0, len(h)+len(o))
	for _, t := range h {
		if u, ok := o.find(t.topic); ok {
			t = held{t.topic, slices.Concat(t.partitions, u.partitions), slices.Concat(t.epochs, u.epochs)}
		}
		all = append(all, t)
	}
	for _, u := range o {
		if _, ok := h.find(u.topic); !ok {
			all = append(all, u)
		}
	}
	return all.ordered()
}

// at is h with all of it given at one epoch.
func (h holding) at(epoch int32) holding {
	all := make(holding, len(h))
	for i, t := range h {
		epochs := make([]int32, len(t.partitions))
		for j := range epochs {
			epochs[j] = epoch
		}
		all[i] = held{t.topic, t.partitions, epochs}
	}
	return all
}

// partition is one partition.
type partition struct {
	topic metadata.TopicID
	index int32
}

// each runs over the partitions, until do returns false, and reports whether it did not.
func (h holding) each(do func(partition) bool) bool {
	for _, t := range h {
		for _, index := range t.partitions {
			if !do(partition{t.topic, index}) {
				return false
			}
		}
	}
	return true
}

// compare runs over what is in h, in a, or in both, in order.
func (h holding) compare(a assignor.Assignment, do func(p partition, epoch int32, has, wanted bool)) {
	for len(h) > 0 || len(a) > 0 {
		order := 0
		switch {
		case len(h) == 0:
			order = 1
		case len(a) == 0:
			order = -1
		default:
			order = compareTopics(h[0].topic, a[0].Topic)
		}
		var t held
		var wanted []int32
		topic := metadata.TopicID{}
		if order <= 0 {
			t, h, topic = h[0], h[1:], h[0].topic
		}
		if order >= 0 {
			topic, wanted, a = a[0].Topic, a[0].Partitions, a[1:]
		}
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
