package jsontext

import "sync"

// Scratch is reusable memory for the tree of a short text, such as a record. Without it, allocating the nodes is half
// the cost of parsing. What does not fit is allocated as usual.
type Scratch struct {
	values  arena[Value]
	items   arena[*Value]
	members arena[Member]
}

var scratches = sync.Pool{New: func() any {
	const nodes = 64
	return &Scratch{make([]Value, 0, nodes), make([]*Value, 0, nodes), make([]Member, 0, nodes)}
}}

// NewScratch returns a Scratch for one goroutine, which should release it.
func NewScratch() *Scratch { return scratches.Get().(*Scratch) }

// Release ends the use of s and of its trees. Their strings stay valid.
func (s *Scratch) Release() {
	s.values.reset()
	s.items.reset()
	s.members.reset()
	scratches.Put(s)
}

// Parse is like the function Parse, but the tree lasts only until Release.
func (s *Scratch) Parse(text []byte, maxDepth int) (*Value, error) {
	if err := Check(text, maxDepth); err != nil {
		return nil, err
	}
	p := parser{rest: string(text), scratch: s}
	return p.value(), nil
}

// arena hands out its spare capacity.
type arena[T any] []T

// clone returns a copy of elements, or nil if there are none.
func (a *arena[T]) clone(elements ...T) []T {
	start, end := len(*a), len(*a)+len(elements)
	if end == start || end > cap(*a) {
		return append([]T(nil), elements...)
	}
	*a = append(*a, elements...)
	return (*a)[start:end:end]
}

func (a *arena[T]) reset() {
	clear(*a)
	*a = (*a)[:0]
}
