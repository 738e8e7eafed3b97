// Package list provides an intrusive doubly linked list. Unlike container/list
// it never allocates: a value holds one Link for each list that it can be in.
package list

// Link is the position of a T in a list. The zero value is in no list.
type Link[T any] struct {
	prev, next *Link[T]
	value      *T
}

// Next returns the following value, or nil at the end of the list.
func (k *Link[T]) Next() *T { return k.next.get() }

func (k *Link[T]) get() *T {
	if k == nil {
		return nil
	}
	return k.value
}

// List is a sequence of values. The zero value is empty.
type List[T any] struct{ front, back *Link[T] }

// Front returns the first value, or nil if the list is empty.
func (l *List[T]) Front() *T { return l.front.get() }

// Back returns the last value, or nil if the list is empty.
func (l *List[T]) Back() *T { return l.back.get() }

// PushBack appends v through its link k, which must not be in a list.
func (l *List[T]) PushBack(v *T, k *Link[T]) {
	k.prev, k.value = l.back, v
	if l.back == nil {
		l.front = k
	} else {
		l.back.next = k
	}
	l.back = k
}

// Remove unlinks k, which must be in l.
func (l *List[T]) Remove(k *Link[T]) {
	if k.prev == nil {
		l.front = k.next
	} else {
		k.prev.next = k.next
	}
	if k.next == nil {
		l.back = k.prev
	} else {
		k.next.prev = k.prev
	}
	k.prev, k.next = nil, nil
}

// MoveToBack makes k, which must be in l, the last link.
func (l *List[T]) MoveToBack(k *Link[T]) {
	l.Remove(k)
	l.PushBack(k.value, k)
}
