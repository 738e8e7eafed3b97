package tcp

import (
	"math/bits"
	"sync"
)

// Frames of more than 2^minPooledShift and at most 2^maxPooledShift bytes are reused.
const (
	minPooledShift = 12
	maxPooledShift = 23
	// classesPerDoubling limits the unused capacity of a frame to an eighth of its size.
	classesPerDoubling = 8
)

// framePool keeps the frames of Produce requests by size class. A reused frame needs
// neither zeroing nor collecting.
//
// A frame may be put back only when nothing reads it any more: the node has released
// it, or its response was sent without Response.InUse.
// The zero framePool is empty.
type framePool struct {
	classes [(maxPooledShift - minPooledShift) * classesPerDoubling]sync.Pool
}

// classOf returns the pool and the capacity for a frame, or nil if it is not reused.
func (p *framePool) classOf(size int) (class *sync.Pool, capacity int) {
	if size <= 1<<minPooledShift || size > 1<<maxPooledShift {
		return nil, size
	}
	shift := bits.Len(uint(size-1)) - 1 // size is in (2^shift, 2^(shift+1)]
	step := 1 << shift / classesPerDoubling
	steps := (size - 1) / step
	return &p.classes[(shift-minPooledShift-1)*classesPerDoubling+steps], (steps + 1) * step
}

func (p *framePool) get(size int) []byte {
	class, capacity := p.classOf(size)
	if class != nil {
		if f, ok := class.Get().(*[]byte); ok {
			return (*f)[:size]
		}
	}
	return make([]byte, size, capacity)
}

func (p *framePool) put(frame []byte) {
	if class, capacity := p.classOf(cap(frame)); class != nil && capacity == cap(frame) {
		class.Put(new(frame))
	}
}
