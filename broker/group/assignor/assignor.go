// Package assignor implements the server-side partition assignors of KIP-848, uniform and
// range. They are deterministic and ignore racks.
package assignor

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/assert"
)

// Names of the assignors.
const (
	Uniform = "uniform"
	Range   = "range"
)

// TopicPartitions are partitions of one topic, ascending.
type TopicPartitions struct {
	Topic      metadata.TopicID
	Partitions []int32
}

// Assignment is by topic id. No topic is in it without partitions.
type Assignment []TopicPartitions

// Equal reports whether two assignments are the same.
func (a Assignment) Equal(b Assignment) bool {
	return slices.EqualFunc(a, b, func(x, y TopicPartitions) bool {
		return x.Topic == y.Topic && slices.Equal(x.Partitions, y.Partitions)
	})
}

// Of is the partitions of one topic.
func (a Assignment) Of(topic metadata.TopicID) []int32 {
	i, ok := slices.BinarySearchFunc(a, topic, func(t TopicPartitions, id metadata.TopicID) int {
		return slices.Compare(t.Topic[:], id[:])
	})
	if !ok {
		return nil
	}
	return a[i].Partitions
}

// Topic is one that somebody subscribes to.
type Topic struct {
	ID         metadata.TopicID
	Partitions int32 // numbered from 0
}

// Member is one member of a group.
type Member struct {
	ID       string
	Instance string     // group.instance.id, or empty
	Topics   []int32    // it subscribes to: indexes of Group.Topics, ascending
	Owned    Assignment // what it was to have before
}

// Group is what is to be assigned.
type Group struct {
	Topics  []Topic  // by id
	Members []Member // by id
}

// Known reports whether there is an assignor of that name.
func Known(name string) bool { return name == Uniform || name == Range }

// Assign says what each member is to have, in the order of g.Members: every partition of
// every topic that has a subscriber has exactly one owner, which subscribes to it.
func Assign(name string, g Group) []Assignment {
	w := newWork(g)
	switch {
	case len(g.Members) == 0:
	case name == Range:
		w.ranges()
	case w.alike():
		w.keep()
		w.level()
	default:
		w.keep()
		w.balance()
	}
	return w.assignments()
}

// nobody owns a partition that has not been given away yet.
const nobody = -1

// work is an assignment in the making. Partitions of all topics are numbered through.
type work struct {
	Group
	first []int32 // number of each topic's partition 0, and at the end how many there are
	owner []int32 // of each partition: an index of Members, or nobody
	load  []int32 // how many partitions each member owns
}

func newWork(g Group) *work {
	w := &work{Group: g, first: make([]int32, len(g.Topics)+1), load: make([]int32, len(g.Members))}
	for i, t := range g.Topics {
		w.first[i+1] = w.first[i] + t.Partitions
	}
	w.owner = make([]int32, w.first[len(g.Topics)])
	for p := range w.owner {
		w.owner[p] = nobody
	}
	return w
}

// alike reports whether all members subscribe to the same, and to all there is.
func (w *work) alike() bool {
	first := w.Members[0].Topics
	for i := range w.Members[1:] {
		other := w.Members[i+1].Topics
		if len(first) != len(other) || len(first) > 0 && &first[0] != &other[0] && !slices.Equal(first, other) {
			return false
		}
	}
	return len(first) == len(w.Topics)
}

func (w *work) give(p, member int32) {
	assert.That(w.owner[p] == nobody, "assignor: a partition is given away twice")
	w.owner[p] = member
	w.load[member]++
}

func (w *work) take(p int32) {
	w.load[w.owner[p]]--
	w.owner[p] = nobody
}

// keep lets members have what they had, as far as it is there and they subscribe to it.
func (w *work) keep() {
	for i := range w.Members {
		w.eachOwned(int32(i), func(p int32) bool {
			if w.owner[p] == nobody {
				w.give(p, int32(i))
			}
			return true
		})
	}
}

// eachOwned runs over the partitions that a member had and could have again, until do
// returns false.
func (w *work) eachOwned(member int32, do func(p int32) bool) {
	m := &w.Members[member]
	topics := m.Topics
	for _, had := range m.Owned {
		for len(topics) > 0 && slices.Compare(w.Topics[topics[0]].ID[:], had.Topic[:]) < 0 {
			topics = topics[1:]
		}
		if len(topics) == 0 {
			return
		}
		t := topics[0]
		if w.Topics[t].ID != had.Topic {
			continue
		}
		for _, index := range had.Partitions {
			if index < 0 || index >= w.Topics[t].Partitions {
				continue
			}
			if !do(w.first[t] + index) {
				return
			}
		}
	}
}

// assignments are what the owners make. It costs O(partitions + members).
func (w *work) assignments() []Assignment {
	runs, last := make([]int32, len(w.Members)), make([]int32, len(w.Members))
	for m := range last {
		last[m] = -1
	}
	total := int32(0)
	for t := range w.Topics {
		for p := w.first[t]; p < w.first[t+1]; p++ {
			if m := w.owner[p]; m != nobody && last[m] != int32(t) {
				last[m] = int32(t)
				runs[m]++
				total++
			}
		}
	}
	all, topics := make([]int32, len(w.owner)), make([]TopicPartitions, total)
	result := make([]Assignment, len(w.Members))
	room := make([][]int32, len(w.Members))
	for m := range result {
		room[m], all = all[:0:w.load[m]], all[w.load[m]:]
		result[m], topics = topics[:0:runs[m]], topics[runs[m]:]
	}
	for t := range w.Topics {
		for p := w.first[t]; p < w.first[t+1]; p++ {
			m := w.owner[p]
			if m == nobody {
				continue
			}
			a := &result[m]
			if n := len(*a); n == 0 || (*a)[n-1].Topic != w.Topics[t].ID {
				used := len(room[m])
				*a = append(*a, TopicPartitions{w.Topics[t].ID, room[m][used:used]})
			}
			room[m] = append(room[m], p-w.first[t])
			last := &(*a)[len(*a)-1]
			last.Partitions = last.Partitions[:len(last.Partitions)+1]
		}
	}
	for m := range result {
		for i := range result[m] {
			result[m][i].Partitions = slices.Clip(result[m][i].Partitions)
		}
	}
	return result
}
