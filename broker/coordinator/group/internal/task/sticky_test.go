package task

import (
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func countRole(s Set, role Role) (n int) {
	for _, t := range s {
		if t.Role == role {
			n++
		}
	}
	return n
}

// checkAssignment checks that each task has one active member and its standbys in different processes, and that
// the active tasks are balanced.
func checkAssignment(t *rapid.T, subtopologies []Subtopology, members []Member, standbys int, sets []Set) {
	processes := map[string]bool{}
	var activeCounts []int
	total := 0
	for m, set := range sets {
		processes[members[m].Process] = true
		activeCounts = append(activeCounts, countRole(set, Active))
		total += len(set)
	}
	if slices.Max(activeCounts) > slices.Min(activeCounts)+1 {
		t.Fatalf("unbalanced: %v", activeCounts)
	}
	for _, sub := range subtopologies {
		want := [...]int{Active: 1, Standby: 0}
		if sub.Stateful {
			want[Standby] = min(standbys, len(processes)-1)
		}
		for partition := range sub.Tasks {
			var got [2]int
			holders := map[string]bool{}
			for m, set := range sets {
				if task, ok := set.Find(ID{sub.ID, partition}); ok {
					got[task.Role]++
					holders[members[m].Process] = true
				}
			}
			if got != want || len(holders) != got[Active]+got[Standby] {
				t.Fatalf("task %s_%d has the roles %v in %d processes, want %v", sub.ID, partition, got, len(holders), want)
			}
			total -= len(holders)
		}
	}
	if total != 0 {
		t.Fatalf("%d assigned tasks do not exist", total)
	}
}

func TestAssignIsCompleteBalancedAndSticky(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var subtopologies []Subtopology
		tasks := 0
		for i := range rapid.IntRange(0, 3).Draw(t, "subtopologies") {
			subtopologies = append(subtopologies, Subtopology{fmt.Sprint(i), rapid.Int32Range(1, 9).Draw(t, "tasks"), rapid.Bool().Draw(t, "stateful")})
			tasks += int(subtopologies[i].Tasks)
		}
		standbys := rapid.IntRange(0, 2).Draw(t, "standbys")
		var members []Member
		for range 12 {
			leaves := len(members) > 1 && rapid.Bool().Draw(t, "leaves")
			if leaves {
				i := rapid.IntRange(0, len(members)-1).Draw(t, "member")
				members = slices.Delete(members, i, i+1)
			} else {
				members = append(members, Member{Process: fmt.Sprint(rapid.IntRange(0, 3).Draw(t, "process"))})
			}
			sets := Assign(subtopologies, members, standbys)
			checkAssignment(t, subtopologies, members, standbys, sets)
			moved := 0
			for m, set := range sets {
				for _, task := range members[m].Previous {
					if task.Role == Active && !set.Has(task.ID, Active) {
						moved++
					}
				}
				members[m].Previous = set
			}
			// Only a new member's share may move.
			if leaves && moved > 0 || moved > tasks/len(members) {
				t.Fatalf("%d of %d active tasks moved between %d members", moved, tasks, len(members))
			}
		}
	})
}

func TestAssignPrefersMembersWithState(t *testing.T) {
	id := ID{"0", 0}
	for name, member := range map[string]Member{
		"standby":     {Process: "c", Previous: Set{{ID: id, Role: Standby}}},
		"local state": {Process: "c", Stored: []ID{id}},
	} {
		sets := Assign([]Subtopology{{"0", 1, true}}, []Member{{Process: "a"}, {Process: "b"}, member}, 0)
		if !sets[2].Has(id, Active) {
			t.Errorf("%s: assigned %v", name, sets)
		}
	}
}

func TestStandbysAvoidTheActiveMembersZone(t *testing.T) {
	var members []Member
	for i, zone := range []string{"x", "x", "x", "y"} {
		members = append(members, Member{Process: fmt.Sprint(i), Tags: []string{zone}})
	}
	sets := Assign([]Subtopology{{"0", 4, true}}, members, 1)
	if got := countRole(sets[3], Standby); got != 3 {
		t.Errorf("zone y has %d standbys of the 3 tasks of zone x: %v", got, sets)
	}
}
