package component

import (
	"maps"

	"github.com/google/btree"
)

// Index is a sorted set of the keys of some state, for sweeps. The zero value is empty.
type Index struct{ tree *btree.BTreeG[string] }

// Add adds a key, unless the index has it.
func (x *Index) Add(key string) {
	const degree = 16
	if x.tree == nil {
		x.tree = btree.NewWithFreeListG(degree, btree.Less[string](), btree.NewFreeListG[string](0))
	}
	x.tree.ReplaceOrInsert(key)
}

// Remove removes a key, if the index has it.
func (x *Index) Remove(key string) {
	if x.tree != nil {
		x.tree.Delete(key)
	}
}

// Len returns the number of keys.
func (x *Index) Len() int {
	if x.tree == nil {
		return 0
	}
	return x.tree.Len()
}

// All yields the keys in order.
func (x *Index) All(yield func(string) bool) { x.from("", yield) }

func (x *Index) from(first string, yield func(string) bool) {
	if x.tree != nil {
		x.tree.AscendGreaterOrEqual(first, yield)
	}
}

// Sweep is the position of a task that passes over an Index in slices. A pass visits every key that is in the index
// from its beginning to its end. The zero value is not running.
type Sweep struct {
	next    string // the lowest key that the pass has yet to visit
	running bool
	again   bool // another pass follows this one
}

// Request asks for a whole pass from now on. It reports whether the sweep was idle, so that the caller must start it.
func (s *Sweep) Request() (wasIdle bool) {
	s.again, s.running = s.running, true
	return !s.again
}

// Running reports whether Advance must be called again.
func (s *Sweep) Running() bool { return s.running }

// Advance runs one slice, and reports whether it has ended a pass. Each key costs one item, and visit may spend more.
// If visit returns false, the slice ends and the next begins with the same key. visit must not change the index.
func (s *Sweep) Advance(x *Index, budget *Budget, visit func(key string) (finished bool)) (ended bool) {
	ended, more := true, true
	x.from(s.next, func(key string) bool {
		if !more || !visit(key) {
			s.next, ended = key, false
			return false
		}
		more = budget.Spend(1)
		return true
	})
	s.running = true
	if ended {
		*s = Sweep{running: s.again}
	}
	return ended
}

// ShrinkMap returns m, or a copy without unused capacity if m is small or has lost most of its entries. A map otherwise
// keeps its peak capacity. peak is the highest length at the earlier calls.
func ShrinkMap[V any](m map[string]V, peak *int) map[string]V {
	const small = 256
	*peak = max(*peak, len(m))
	if len(m) > max(*peak/8, small) {
		return m
	}
	fresh := make(map[string]V, len(m)) // maps.Clone would copy the capacity
	maps.Copy(fresh, m)
	*peak = len(m)
	return fresh
}
