// Package task assigns the tasks of a streams group (KIP-1071) to its members, and moves each member towards its
// target assignment. A task processes one partition number of all the topics that a subtopology reads.
package task

import (
	"cmp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ID identifies a task.
type ID struct {
	Subtopology string
	Partition   int32
}

func (id ID) compare(other ID) int {
	return cmp.Or(strings.Compare(id.Subtopology, other.Subtopology), cmp.Compare(id.Partition, other.Partition))
}

// Role is what a member does for a task. Kafka's third role, warm-up, is never assigned, and counts as
// Standby where a request or a record has it.
type Role int8

const (
	// Active means that the member processes the task's input. A task has one such member.
	Active Role = iota
	// Standby means that the member keeps a copy of the task's state.
	Standby
)

// Task is a member's role for a task.
type Task struct {
	ID
	Role Role
	// Epoch is the member epoch since which the task has been active (KIP-1251). It is 0 for a standby
	// task and in a target assignment.
	Epoch int32
}

// Set is the tasks of one member, sorted by id, with one role for each. It is immutable once built.
type Set []Task

// NewSet sorts tasks in place. Of several entries for one task it keeps an active one.
func NewSet(tasks []Task) Set {
	slices.SortStableFunc(tasks, func(a, b Task) int { return cmp.Or(a.compare(b.ID), cmp.Compare(a.Role, b.Role)) })
	return slices.CompactFunc(tasks, func(a, b Task) bool { return a.ID == b.ID })
}

// Find returns the set's entry for a task.
func (s Set) Find(id ID) (Task, bool) {
	i, ok := slices.BinarySearchFunc(s, id, func(t Task, id ID) int { return t.compare(id) })
	if !ok {
		return Task{}, false
	}
	return s[i], true
}

// Has reports whether the set has a task in the given role.
func (s Set) Has(id ID, role Role) bool {
	t, ok := s.Find(id)
	return ok && t.Role == role
}

// Empty reports whether the set has no tasks.
func (s Set) Empty() bool { return len(s) == 0 }

// Equal reports whether two sets have the same tasks, roles and epochs.
func (s Set) Equal(other Set) bool { return slices.Equal(s, other) }

// SameRoles is like Equal, but ignores the epochs.
func (s Set) SameRoles(other Set) bool {
	return slices.EqualFunc(s, other, func(a, b Task) bool { return a.ID == b.ID && a.Role == b.Role })
}

// WithoutEpochs returns a copy in which every epoch is 0.
func (s Set) WithoutEpochs() Set {
	result := slices.Clone(s)
	for i := range result {
		result[i].Epoch = 0
	}
	return result
}

// List returns the tasks of one role in the form of a response. The list is not nil.
func (s Set) List(role Role) []kmsg.TaskIDs {
	list := []kmsg.TaskIDs{}
	for _, t := range s {
		if t.Role != role {
			continue
		}
		if len(list) == 0 || list[len(list)-1].SubtopologyID != t.Subtopology {
			list = append(list, kmsg.TaskIDs{SubtopologyID: t.Subtopology})
		}
		last := &list[len(list)-1]
		last.Partitions = append(last.Partitions, t.Partition)
	}
	return list
}

// Owned is the tasks that a member reports in a heartbeat. It refers to the request's lists, which may be
// long, unsorted and repetitive.
type Owned struct{ Active, Standby, Warmup []kmsg.TaskIDs }

// All iterates over the reported tasks.
func (o *Owned) All(yield func(ID, Role) bool) {
	for i, list := range [...][]kmsg.TaskIDs{o.Active, o.Standby, o.Warmup} {
		role := Standby
		if i == 0 {
			role = Active
		}
		for _, ids := range list {
			for _, partition := range ids.Partitions {
				if !yield(ID{ids.SubtopologyID, partition}, role) {
					return
				}
			}
		}
	}
}

// Within reports whether s has every reported task in the reported role. A task that is active in s may also be
// reported as a standby, because the member may not have promoted it yet.
func (o *Owned) Within(s Set) bool {
	for id, role := range o.All {
		if t, ok := s.Find(id); !ok || role == Active && t.Role == Standby {
			return false
		}
	}
	return true
}

// Matches reports whether the member reports exactly s.
func (o *Owned) Matches(s Set) bool {
	count := 0
	for id, role := range o.All {
		if !s.Has(id, role) {
			return false
		}
		count++
	}
	return count == len(s)
}
