package film

import (
	"cmp"
	"slices"
	"sort"

	"github.com/pawlbroker/pawl/broker/clock"
)

// Entry is an entry of a timeline: a *Message, *Job, *Replica or *Operation.
type Entry interface{ When() clock.Instant }

// When returns the time at which the message was sent.
func (m *Message) When() clock.Instant { return m.At }

// When returns the time at which the job was submitted.
func (j *Job) When() clock.Instant { return j.At }

// When returns the time at which the replica entered this state.
func (r *Replica) When() clock.Instant { return r.At }

// When returns the time at which the operation was called.
func (o *Operation) When() clock.Instant { return o.At }

// CausalHistory returns the causal history of the verdict, that is, the entries that led to the run's failure. It
// returns at most the latest limit of them, oldest first.
//
// An entry depends on its Cause. A message about the verdict's partition also depends on the sender's
// replica state, and a replica state on the previous one. This is Lamport's happened-before relation
// without the events that are merely earlier on the same node.
func (f *Film) CausalHistory(limit int) []Entry {
	search := causalSearch{Film: f, seen: map[Entry]bool{}, previous: map[*Replica]*Replica{}, replicas: map[[2]int][]*Replica{}}
	for i := range f.Replicas {
		r := &f.Replicas[i]
		list := search.replicas[[2]int{r.Node, r.Partition}]
		if len(list) > 0 {
			search.previous[r] = list[len(list)-1]
		}
		search.replicas[[2]int{r.Node, r.Partition}] = append(list, r)
	}
	// Start from the verdict's event and operations, and from the replicas of its partition on the nodes
	// that it names, or on all nodes if it names none.
	search.addCause(f.Verdict.Cause)
	for _, o := range f.Verdict.Operations {
		search.add(&f.Operations[o])
	}
	for node := range f.Nodes {
		if len(f.Verdict.Hosts) == 0 || slices.Contains(f.Verdict.Hosts, node) {
			search.addReplica(node, f.Verdict.Partition, f.Verdict.At)
		}
	}
	// Always expand the latest entry of the frontier, so that the limit cuts off the oldest history.
	byTime := func(a, b Entry) int { return cmp.Compare(a.When(), b.When()) }
	var found []Entry
	for len(search.frontier) > 0 && len(found) < limit {
		entry := slices.MaxFunc(search.frontier, byTime)
		latest := slices.Index(search.frontier, entry)
		search.frontier = slices.Delete(search.frontier, latest, latest+1)
		found = append(found, entry)
		search.addCauses(entry)
	}
	slices.SortStableFunc(found, byTime)
	return found
}

// causalSearch is the state of a backward search from the verdict.
type causalSearch struct {
	*Film
	frontier []Entry // found, but their causes have not been added yet
	seen     map[Entry]bool
	previous map[*Replica]*Replica
	replicas map[[2]int][]*Replica // by node and partition, in time order
}

func (p *causalSearch) add(entry Entry) {
	if !p.seen[entry] {
		p.seen[entry] = true
		p.frontier = append(p.frontier, entry)
	}
}

// addCauses adds the entries on which an entry directly depends.
func (p *causalSearch) addCauses(entry Entry) {
	switch entry := entry.(type) {
	case *Message:
		p.addCause(entry.Cause)
		// A response depends on its request.
		if entry.Answers > 0 {
			p.add(&p.Messages[entry.Answers-1])
		}
		if partition := p.Verdict.Partition; slices.Contains(entry.Partitions, partition) {
			p.addReplica(entry.From, partition, entry.At)
		}
	case *Job:
		p.addCause(entry.Cause)
	case *Replica:
		p.addCause(entry.Cause)
		if before := p.previous[entry]; before != nil {
			p.add(before)
		}
	case *Operation:
		for _, m := range entry.Messages {
			p.add(&p.Messages[m])
		}
		// The operation is part of a linearizability violation.
		if entry.Place < 0 {
			p.addPredecessor(entry)
		}
	}
}

// addPredecessor adds the last linearized operation that could precede o, which has no place in the
// linearization. The linearizability checker works on parts of the history, called windows. An operation's Order
// is the number of its window, Place its position in that window's linearization (positive if it has one), and
// Point the time at which it took effect. The candidates are in o's window and took effect no later than o
// returned.
func (p *causalSearch) addPredecessor(o *Operation) {
	var last *Operation
	for i := range p.Operations {
		other := &p.Operations[i]
		isCandidate := other.Order == o.Order && other.Place > 0 && other.Point <= o.Until
		if isCandidate && (last == nil || other.Place > last.Place) {
			last = other
		}
	}
	if last != nil {
		p.add(last)
	}
}

// addCause adds the message (c > 0) or the job (c < 0) that c identifies, if any.
func (p *causalSearch) addCause(c Cause) {
	switch {
	case c > 0:
		p.add(&p.Messages[c-1])
	case c < 0:
		p.add(&p.Jobs[-c-1])
	}
}

// addReplica adds the state of a node's replica at an instant.
func (p *causalSearch) addReplica(node, partition int, at clock.Instant) {
	list := p.replicas[[2]int{node, partition}]
	if i := sort.Search(len(list), func(i int) bool { return list[i].At > at }); i > 0 {
		p.add(list[i-1])
	}
}
