package tcp

import (
	"math/bits"
	"sync"
)

// Frames of more than 2^minPooledShift and at most 2^maxPooledShift bytes are reused.
const (
	minPooledShift = 12
	maxPooledShift = 25
	// classesPerDoubling limits the unused capacity of a frame to an eighth of its size.
	classesPerDoubling = 8
)

// framePool keeps the frames (request buffers) of Produce requests by size class. A reused frame needs
// neither zeroing nor collecting. The zero value is empty.
//
// A frame may be put back only when nothing reads it any more: the node has released it, or its response was
// sent without Response.InUse, which marks a write that is still in progress.
type framePool struct {
	classes [(maxPooledShift - minPooledShift) * classesPerDoubling]sync.Pool
}

// classOf returns the pool and the capacity for a frame, or nil if it is not reused.
func (p *framePool) classOf(size int) (class *sync.Pool, capacity int) {
	if size <= 1<<minPooledShift || size > 1<<maxPooledShift {
		return nil, size
	}
	shift := bits.Len(uint(size-1)) - 1 // size is in (2^shift, 2^(shift+1)]
	// That range is divided into classesPerDoubling classes of equal width.
	width := (1 << shift) / classesPerDoubling
	inRange := (size - 1 - (1 << shift)) / width
	index := (shift-minPooledShift)*classesPerDoubling + inRange
	return &p.classes[index], (1 << shift) + (inRange+1)*width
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

// put keeps a frame if its capacity is exactly that of a class, and drops any other, including nil.
func (p *framePool) put(frame []byte) {
	if class, capacity := p.classOf(cap(frame)); class != nil && capacity == cap(frame) {
		class.Put(new(frame))
	}
}
