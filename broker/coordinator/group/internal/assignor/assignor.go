// Package assignor implements the server-side partition assignors of KIP-848, uniform and
// range. They are deterministic and ignore racks.
package assignor

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
)

// Names of the assignors.
const (
	Uniform = "uniform"
	Range   = "range"
)

// TopicPartitions lists partitions of one topic in ascending order.
type TopicPartitions struct {
	Topic      metadata.TopicID
	Partitions []int32
}

// Assignment is a set of partitions, sorted by topic id. Every entry has at least one
// partition.
type Assignment []TopicPartitions

// Equal reports whether two assignments are the same.
func (a Assignment) Equal(b Assignment) bool {
	return slices.EqualFunc(a, b, func(x, y TopicPartitions) bool {
		return x.Topic == y.Topic && slices.Equal(x.Partitions, y.Partitions)
	})
}

// Of returns the assigned partitions of one topic.
func (a Assignment) Of(topic metadata.TopicID) []int32 {
	i, ok := slices.BinarySearchFunc(a, topic, func(t TopicPartitions, id metadata.TopicID) int {
		return slices.Compare(t.Topic[:], id[:])
	})
	if !ok {
		return nil
	}
	return a[i].Partitions
}

// Topic is a topic that at least one member subscribes to.
type Topic struct {
	ID         metadata.TopicID
	Partitions int32 // the partition count
}

// Member is one member of a group.
type Member struct {
	ID       string
	Instance string     // group.instance.id, or empty
	Topics   []int32    // the subscribed topics, as ascending indexes into Group.Topics
	Owned    Assignment // the member's previous target assignment
}

// Group is the input of an assignor.
type Group struct {
	Topics  []Topic  // sorted by id
	Members []Member // sorted by id
}

// Known reports whether there is an assignor of that name.
func Known(name string) bool { return name == Uniform || name == Range }

// Assign runs the named assignor, and returns each member's assignment in the order of
// g.Members. Every partition of a topic with subscribers is assigned to exactly one of them.
func Assign(name string, g Group) []Assignment {
	w := newWorkspace(g)
	switch {
	case len(g.Members) == 0:
	case name == Range:
		w.assignRanges()
	case w.isHomogeneous():
		// This case and the next are the uniform assignor, which starts from the previous assignment.
		w.retainOwned()
		w.assignHomogeneous()
	default:
		w.retainOwned()
		w.assignHeterogeneous()
	}
	return w.assignments()
}

// unassigned is the owner of a partition that has not been assigned yet.
const unassigned = -1

// workspace holds an assignment while it is computed. It numbers the partitions of all topics
// consecutively.
type workspace struct {
	Group
	topicStart []int32 // the number of each topic's partition 0, followed by the total
	owner      []int32 // for each partition, an index into Members, or unassigned
	load       []int32 // the number of partitions that each member owns
}

func newWorkspace(g Group) *workspace {
	w := &workspace{Group: g, topicStart: make([]int32, len(g.Topics)+1), load: make([]int32, len(g.Members))}
	for i, t := range g.Topics {
		w.topicStart[i+1] = w.topicStart[i] + t.Partitions
	}
	w.owner = make([]int32, w.topicStart[len(g.Topics)])
	for p := range w.owner {
		w.owner[p] = unassigned
	}
	return w
}

// isHomogeneous reports whether every member subscribes to every topic.
func (w *workspace) isHomogeneous() bool {
	first := w.Members[0].Topics
	for i := 1; i < len(w.Members); i++ {
		other := w.Members[i].Topics
		// Members with the same subscription usually share one slice, which saves comparing the elements.
		shared := len(first) > 0 && len(first) == len(other) && &first[0] == &other[0]
		if !shared && !slices.Equal(first, other) {
			return false
		}
	}
	return len(first) == len(w.Topics)
}

func (w *workspace) assign(p, member int32) {
	assert.That(w.owner[p] == unassigned, "assignor: a partition is given away twice")
	w.owner[p] = member
	w.load[member]++
}

func (w *workspace) unassign(p int32) {
	w.load[w.owner[p]]--
	w.owner[p] = unassigned
}

// retainOwned assigns to each member its previous partitions that still exist and that it still
// subscribes to.
func (w *workspace) retainOwned() {
	for i := range w.Members {
		w.eachOwned(int32(i), func(p int32) bool {
			if w.owner[p] == unassigned {
				w.assign(p, int32(i))
			}
			return true
		})
	}
}

// eachOwned calls yield with the number of each of a member's previous partitions that still exists and that
// the member still subscribes to, until yield returns false.
func (w *workspace) eachOwned(member int32, yield func(p int32) bool) {
	m := &w.Members[member]
	// The subscribed topics and the owned ones are both sorted by id, so one pass over the two matches
	// them.
	topics := m.Topics
	for _, owned := range m.Owned {
		for len(topics) > 0 && slices.Compare(w.Topics[topics[0]].ID[:], owned.Topic[:]) < 0 {
			topics = topics[1:]
		}
		if len(topics) == 0 {
			return
		}
		t := topics[0]
		if w.Topics[t].ID != owned.Topic {
			continue
		}
		for _, index := range owned.Partitions {
			if index < 0 || index >= w.Topics[t].Partitions {
				continue
			}
			if !yield(w.topicStart[t] + index) {
				return
			}
		}
	}
}

// assignments converts the owners to one Assignment per member. It costs O(partitions +
// members).
func (w *workspace) assignments() []Assignment {
	// First count each member's topics, so that all results can share two allocations.
	topicCounts := make([]int32, len(w.Members))
	lastCounted := make([]int32, len(w.Members)) // the latest topic counted for each member
	for m := range lastCounted {
		lastCounted[m] = -1
	}
	total := int32(0)
	for t := range w.Topics {
		for p := w.topicStart[t]; p < w.topicStart[t+1]; p++ {
			if m := w.owner[p]; m != unassigned && lastCounted[m] != int32(t) {
				lastCounted[m] = int32(t)
				topicCounts[m]++
				total++
			}
		}
	}

	// Give each member an empty slice of both allocations, with exactly the capacity that it needs.
	partitionBuf := make([]int32, len(w.owner))
	topicBuf := make([]TopicPartitions, total)
	result := make([]Assignment, len(w.Members))
	partitions := make([][]int32, len(w.Members))
	for m := range result {
		partitions[m] = partitionBuf[:0:w.load[m]]
		partitionBuf = partitionBuf[w.load[m]:]
		result[m] = topicBuf[:0:topicCounts[m]]
		topicBuf = topicBuf[topicCounts[m]:]
	}

	for t := range w.Topics {
		for p := w.topicStart[t]; p < w.topicStart[t+1]; p++ {
			m := w.owner[p]
			if m == unassigned {
				continue
			}
			// Append the partition to the member's buffer, partitions[m]. The member's entry for a topic is
			// a window on that buffer, which starts empty and grows by one with each partition.
			a := &result[m]
			if n := len(*a); n == 0 || (*a)[n-1].Topic != w.Topics[t].ID {
				used := len(partitions[m])
				*a = append(*a, TopicPartitions{w.Topics[t].ID, partitions[m][used:used]})
			}
			partitions[m] = append(partitions[m], p-w.topicStart[t])
			last := &(*a)[len(*a)-1]
			last.Partitions = last.Partitions[:len(last.Partitions)+1]
		}
	}

	// Clip each window, so that a caller's append cannot overwrite the next one.
	for m := range result {
		for i := range result[m] {
			result[m][i].Partitions = slices.Clip(result[m][i].Partitions)
		}
	}
	return result
}
