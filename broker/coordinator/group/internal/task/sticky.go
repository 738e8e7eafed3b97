package task

import (
	"cmp"
	"slices"
)

// Subtopology is a part of a topology, whose tasks are numbered from 0.
type Subtopology struct {
	ID       string
	Tasks    int32
	Stateful bool // it has a changelog, from which standby tasks can follow its state
}

// Member is a stream thread.
type Member struct {
	// Process identifies the application instance. Its threads share one state directory, so a process
	// must not hold a task twice.
	Process string
	// Tags are the member's values of the tags, such as a zone, over which a task's copies are spread. All
	// members have the same number of tags.
	Tags []string
	// Previous is the member's last target assignment.
	Previous Set
	// Stored lists the tasks of which the member has reported local state.
	Stored []ID
}

// Assign is the sticky assignor. It returns the target assignment of each member.
//
// The members' numbers of active tasks differ by at most one. Within that limit a task stays where it is,
// or else goes to a member that has its state. Each stateful task gets the given number of standbys, as far
// as there are other processes.
func Assign(subtopologies []Subtopology, members []Member, standbys int) []Set {
	if len(members) == 0 {
		return nil
	}
	a := &assignor{members: members, load: make([]int, len(members))}
	a.listTasks(subtopologies)
	a.assignActive()
	a.assignStandbys(standbys)

	tasks := make([][]Task, len(members))
	for _, p := range a.tasks {
		for i, m := range p.holders {
			role := Standby
			if i == 0 {
				role = Active
			}
			tasks[m] = append(tasks[m], Task{ID: p.id, Role: role})
		}
	}
	sets := make([]Set, len(members))
	for m := range sets {
		sets[m] = NewSet(tasks[m])
	}
	return sets
}

// assignor is the state of one call of Assign. It refers to members by their index.
type assignor struct {
	members []Member
	load    []int        // the number of tasks that each member has been given
	tasks   []*placement // by subtopology, then by partition
}

// placement is one task, with the members that are preferred for it and those that have been given it.
type placement struct {
	id       ID
	stateful bool
	// candidates has the members with the task's state: those for which it was active, those for which it
	// was a standby, and those that have it on disk.
	candidates [3][]int
	holders    []int // the active member, followed by the standbys
}

// The indexes of placement.candidates.
const (
	wasActive = iota
	wasStandby
	hasStored
)

// listTasks fills a.tasks, with the candidates of each task.
func (a *assignor) listTasks(subtopologies []Subtopology) {
	byID := map[ID]*placement{}
	for _, sub := range subtopologies {
		for partition := range sub.Tasks {
			p := &placement{id: ID{sub.ID, partition}, stateful: sub.Stateful}
			a.tasks = append(a.tasks, p)
			byID[p.id] = p
		}
	}
	addCandidate := func(id ID, kind, m int) {
		if p := byID[id]; p != nil {
			p.candidates[kind] = append(p.candidates[kind], m)
		}
	}
	for m, member := range a.members {
		for _, t := range member.Previous {
			if t.Role == Active {
				addCandidate(t.ID, wasActive, m)
			} else {
				addCandidate(t.ID, wasStandby, m)
			}
		}
		for _, id := range member.Stored {
			addCandidate(id, hasStored, m)
		}
	}
}

func (a *assignor) give(p *placement, m int) {
	p.holders = append(p.holders, m)
	a.load[m]++
}

func (a *assignor) assignActive() {
	// Every member gets quota tasks, and extra of them get one more.
	quota, extra := len(a.tasks)/len(a.members), len(a.tasks)%len(a.members)
	hasRoom := func(m int) bool { return a.load[m] < quota || (a.load[m] == quota && extra > 0) }
	give := func(p *placement, m int) {
		if a.load[m] == quota {
			extra--
		}
		a.give(p, m)
	}

	// First give tasks to members that have their state, the previous active member first. The tasks are taken in
	// partition order, so that a member that must shed some keeps a few of each subtopology.
	byPartition := slices.Clone(a.tasks)
	slices.SortStableFunc(byPartition, func(p, q *placement) int { return cmp.Compare(p.id.Partition, q.id.Partition) })
	for kind := wasActive; kind <= hasStored; kind++ {
		for _, p := range byPartition {
			if i := slices.IndexFunc(p.candidates[kind], hasRoom); i >= 0 && len(p.holders) == 0 {
				give(p, p.candidates[kind][i])
			}
		}
	}

	// Deal out the rest in rounds, so that each subtopology is spread over the members and processes.
	rest := slices.DeleteFunc(slices.Clone(a.tasks), func(p *placement) bool { return len(p.holders) > 0 })
	order := a.alternatingProcesses()
	for round := 0; len(rest) > 0; round++ {
		for _, m := range order {
			if len(rest) > 0 && a.load[m] == round {
				give(rest[0], m)
				rest = rest[1:]
			}
		}
	}
}

// alternatingProcesses returns the first member of each process, then the second of each, and so on.
func (a *assignor) alternatingProcesses() []int {
	order := make([]int, len(a.members))
	rank := make([]int, len(a.members))
	threads := map[string]int{}
	for m, member := range a.members {
		order[m], rank[m] = m, threads[member.Process]
		threads[member.Process]++
	}
	slices.SortStableFunc(order, func(m, n int) int { return cmp.Compare(rank[m], rank[n]) })
	return order
}

func (a *assignor) assignStandbys(standbys int) {
	stateful := slices.DeleteFunc(slices.Clone(a.tasks), func(p *placement) bool { return !p.stateful })
	processes := map[string]bool{}
	for _, member := range a.members {
		processes[member.Process] = true
	}
	standbys = min(standbys, len(processes)-1)
	total := len(a.tasks) + standbys*len(stateful)
	quota := (total + len(a.members) - 1) / len(a.members)

	// Members that have a task's state come first, unless that overloads them or repeats a tag's value.
	for _, p := range stateful {
		for _, m := range slices.Concat(p.candidates[:]...) {
			needsStandby := len(p.holders) <= standbys // the first holder is the active member
			if needsStandby && a.load[m] < quota && !a.sharesProcess(p, m) && a.sharedTags(p, m) == 0 {
				a.give(p, m)
			}
		}
	}
	for _, p := range stateful {
		for len(p.holders) <= standbys {
			a.give(p, a.bestStandby(p))
		}
	}
}

// bestStandby returns a member of a process that lacks the task: the one that repeats the fewest tag values,
// and among those the least loaded. A previous standby wins a tie.
func (a *assignor) bestStandby(p *placement) int {
	best, bestShared := -1, 0
	consider := func(m int) {
		if a.sharesProcess(p, m) {
			return
		}
		shared := a.sharedTags(p, m)
		if best < 0 || shared < bestShared || shared == bestShared && a.load[m] < a.load[best] {
			best, bestShared = m, shared
		}
	}
	for _, m := range p.candidates[wasStandby] {
		consider(m)
	}
	for m, load := range a.load {
		if mayBeBetter := best < 0 || bestShared > 0 || load < a.load[best]; mayBeBetter {
			consider(m)
		}
	}
	return best
}

func (a *assignor) sharesProcess(p *placement, m int) bool {
	return slices.ContainsFunc(p.holders, func(h int) bool { return a.members[h].Process == a.members[m].Process })
}

// sharedTags counts the tag values that a member has in common with each holder of a task.
func (a *assignor) sharedTags(p *placement, m int) (count int) {
	for _, h := range p.holders {
		for i, value := range a.members[m].Tags {
			if a.members[h].Tags[i] == value {
				count++
			}
		}
	}
	return count
}
