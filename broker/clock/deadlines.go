package clock

// arity is the number of children of a heap node. Four halves the depth of a binary heap.
const arity = 4

// Deadlines is a priority queue of values by due time. Values due at the same
// instant leave in insertion order. The zero value is empty.
//
// There is no removal: callers ignore stale values, which is cheaper than
// tracking their positions.
type Deadlines[T any] struct {
	heap []deadline[T]
	seq  uint64 // counts insertions, to break ties
}

type deadline[T any] struct {
	at    Instant
	seq   uint64
	value T
}

func (d *deadline[T]) before(other *deadline[T]) bool {
	if d.at != other.at {
		return d.at < other.at
	}
	return d.seq < other.seq
}

// Next returns the earliest due time, or Never.
func (d *Deadlines[T]) Next() Instant {
	if len(d.heap) == 0 {
		return Never
	}
	return d.heap[0].at
}

// Len returns the number of values.
func (d *Deadlines[T]) Len() int { return len(d.heap) }

// Add makes value due at the given instant. It costs O(log n).
func (d *Deadlines[T]) Add(at Instant, value T) {
	d.seq++
	d.heap = append(d.heap, deadline[T]{at, d.seq, value})
	// Sift the new value up: move later ancestors down until its place is found.
	i := len(d.heap) - 1
	moved := d.heap[i]
	for i > 0 {
		parent := (i - 1) / arity
		if !moved.before(&d.heap[parent]) {
			break
		}
		d.heap[i] = d.heap[parent]
		i = parent
	}
	d.heap[i] = moved
}

// PopDue removes and returns the earliest value if it is due at now.
func (d *Deadlines[T]) PopDue(now Instant) (value T, ok bool) {
	if d.Next() > now || len(d.heap) == 0 {
		return value, false
	}
	value = d.heap[0].value
	heap, last := d.heap, len(d.heap)-1
	// Fill the root by sifting the last value down. i is the vacant slot, and the inner loop finds its
	// earliest child.
	moved := &heap[last]
	i := 0
	for child := 1; child < last; child = arity*i + 1 {
		end := min(child+arity, last)
		for sibling := child + 1; sibling < end; sibling++ {
			if heap[sibling].before(&heap[child]) {
				child = sibling
			}
		}
		if !heap[child].before(moved) {
			break
		}
		heap[i] = heap[child]
		i = child
	}
	heap[i] = *moved
	*moved = deadline[T]{} // releases what the unused slot refers to
	d.heap = heap[:last]
	return value, true
}
