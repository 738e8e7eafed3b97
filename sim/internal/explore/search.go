package explore

import (
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/pawlbroker/pawl/sim/internal/statetable"
)

// A system is a transition system with states of type S.
type system[S any] interface {
	// table returns an empty counterexample, whose title is the name of the search.
	table() statetable.Table
	initial() S
	// successors appends the steps that are possible in s, always in the same order.
	successors(s *S, steps []step[S]) []step[S]
	hash(s *S) uint64
	// cells describes s for the columns of the table.
	cells(s *S) []string
}

// A step is a transition to a state.
type step[S any] struct {
	to        S
	label     label
	violation *Violation
}

// A label describes a step. It is formatted only for a counterexample.
type label struct {
	format  string // has a verb for broker and for message, unless they are zero
	broker  int
	message *message
	isFault bool
}

func (l label) String() string {
	var args []any
	if l.broker != 0 {
		args = append(args, l.broker)
	}
	if l.message != nil {
		args = append(args, l.message)
	}
	return fmt.Sprintf(l.format, args...)
}

// continueEvery is the number of states that are expanded between calls of Options.Continue.
const continueEvery = 1 << 12

// search visits the states of sys breadth first, so that the first violation has a shortest path.
//
// It keeps whole states only until they are expanded. For the others it keeps a hash, and the step by which each was
// first reached. States are numbered in the order of their discovery, which is also that of their expansion.
func search[S any](sys system[S], mayContinue func(Progress) error) Result {
	var (
		result   = Result{Search: sys.table().Title, Verdict: OK}
		seen     hashSet
		frontier chunks[S]
		parents  chunks[uint32]
		choices  chunks[uint8] // the index among the parent's successors
		steps    []step[S]
	)
	discover := func(s *S, parent int64, choice int) {
		if seen.add(sys.hash(s)) {
			frontier.push(*s)
			parents.push(uint32(parent))
			choices.push(uint8(choice))
			result.States++
		}
	}
	initial := sys.initial()
	discover(&initial, 0, 0)
	for n, levelEnd := int64(0), int64(1); n < result.States; n++ {
		if n == levelEnd {
			result.Depth, levelEnd = result.Depth+1, result.States
		}
		if n%continueEvery == 0 {
			frontier.releaseBelow(n)
			if err := checkLimits(result.Progress, mayContinue); err != nil {
				result.Verdict, result.Reason = Incomplete, err.Error()
				return result
			}
		}
		steps = sys.successors(frontier.at(n), steps[:0])
		result.Steps += int64(len(steps))
		for i := range steps {
			if steps[i].violation == nil {
				discover(&steps[i].to, n, i)
				continue
			}
			path := []int{i}
			for at := n; at != 0; at = int64(*parents.at(at)) {
				path = append(path, int(*choices.at(at)))
			}
			slices.Reverse(path)
			result.Verdict, result.Violation, result.Counterexample = Violated, steps[i].violation, replay(sys, path)
			return result
		}
	}
	return result
}

func checkLimits(p Progress, mayContinue func(Progress) error) error {
	const maxStates = math.MaxUint32 - continueEvery<<8
	if p.States > maxStates {
		return fmt.Errorf("reached the limit of %d states", int64(maxStates))
	}
	if mayContinue == nil {
		return nil
	}
	return mayContinue(p)
}

// replay returns the table of the execution that takes the given successor in each state, and ends in a violation.
func replay[S any](sys system[S], path []int) *statetable.Table {
	t := sys.table()
	t.Title, t.When = "A shortest counterexample", "#"
	s := sys.initial()
	t.Rows = []statetable.Row{{When: "0", Step: "initial state", State: sys.cells(&s)}}
	for i, choice := range path {
		next := sys.successors(&s, nil)[choice]
		s = next.to
		row := statetable.Row{When: strconv.Itoa(i + 1), Step: next.label.String(), State: sys.cells(&s)}
		if next.violation != nil {
			row.Kind, row.Step = statetable.Violation, row.Step+": "+next.violation.Text
		} else if next.label.isFault {
			row.Kind = statetable.Fault
		}
		t.Rows = append(t.Rows, row)
	}
	return &t
}

// chunks is a list that grows without copying, so that memory use has no peaks.
type chunks[T any] struct{ all [][]T }

const chunkLen = 1 << 14

func (c *chunks[T]) push(v T) {
	if len(c.all) == 0 || len(c.all[len(c.all)-1]) == chunkLen {
		c.all = append(c.all, make([]T, 0, chunkLen))
	}
	last := &c.all[len(c.all)-1]
	*last = append(*last, v)
}

func (c *chunks[T]) at(i int64) *T { return &c.all[i/chunkLen][i%chunkLen] }

// releaseBelow frees the chunks whose elements are all before i.
func (c *chunks[T]) releaseBelow(i int64) { clear(c.all[:i/chunkLen]) }

// hashSet is a set of hashes with linear probing. Its shards grow one at a time.
type hashSet struct {
	shards [256]struct {
		slots []uint64 // 0 is free
		used  int
	}
}

// add reports whether h is new.
func (s *hashSet) add(h uint64) bool {
	shard := &s.shards[h>>56]
	if shard.used*4 >= len(shard.slots)*3 {
		old := shard.slots
		shard.slots = make([]uint64, max(16, 2*len(old)))
		for _, h := range old {
			if h != 0 {
				*probe(shard.slots, h) = h
			}
		}
	}
	h = max(h, 1)
	slot := probe(shard.slots, h)
	if *slot == h {
		return false
	}
	*slot = h
	shard.used++
	return true
}

// probe returns the slot that holds h, or the free one in which it belongs.
func probe(slots []uint64, h uint64) *uint64 {
	for i := h; ; i++ {
		if slot := &slots[i&uint64(len(slots)-1)]; *slot == 0 || *slot == h {
			return slot
		}
	}
}

// mix adds a word to a hash, with the finalizer of SplitMix64.
func mix(h, word uint64) uint64 {
	h = (h ^ word) + 0x9e3779b97f4a7c15
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}
