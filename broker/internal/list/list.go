// Package list provides an intrusive doubly linked list. Unlike container/list
// it never allocates: a value holds one Link for each list that it can be in.
package list

// Link is the position of a T in a list. The zero value is in no list.
type Link[T any] struct {
	prev, next *Link[T]
	value      *T
}

// Next returns the following value, or nil at the end of the list.
func (link *Link[T]) Next() *T { return link.next.valueOrNil() }

func (link *Link[T]) valueOrNil() *T {
	if link == nil {
		return nil
	}
	return link.value
}

// List is a sequence of values. The zero value is empty.
type List[T any] struct{ front, back *Link[T] }

// Front returns the first value, or nil if the list is empty.
func (l *List[T]) Front() *T { return l.front.valueOrNil() }

// Back returns the last value, or nil if the list is empty.
func (l *List[T]) Back() *T { return l.back.valueOrNil() }

// PushBack appends value through its link, which must not be in a list.
func (l *List[T]) PushBack(value *T, link *Link[T]) {
	link.prev = l.back
	link.value = value
	if l.back == nil {
		l.front = link
	} else {
		l.back.next = link
	}
	l.back = link
}

// Remove removes link, which must be in l.
func (l *List[T]) Remove(link *Link[T]) {
	if link.prev == nil {
		l.front = link.next
	} else {
		link.prev.next = link.next
	}
	if link.next == nil {
		l.back = link.prev
	} else {
		link.next.prev = link.prev
	}
	link.prev, link.next = nil, nil
}

// MoveToBack makes link, which must be in l, the last link.
func (l *List[T]) MoveToBack(link *Link[T]) {
	l.Remove(link)
	l.PushBack(link.value, link)
}

// MoveToFront makes link, which must be in l, the first link.
func (l *List[T]) MoveToFront(link *Link[T]) {
	if l.front == link {
		return
	}
	l.Remove(link)
	link.next, l.front.prev = l.front, link
	l.front = link
}
