package wire

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Memory that a request takes has two parts, so that a client which sends a big
// frame slowly holds no more than the frame: its Cost, taken before the body is
// read, and its Growth, taken before it is decoded. The Growth of a small frame
// is in its Cost, which spares the second step. Whoever takes them from two
// budgets in this order cannot get stuck: what holds a Growth waits for nothing.

const (
	// MaxPlainFrame is the longest frame of any API but Produce and SyncGroup, unless
	// the request memory allows more. A hundred thousand partitions fit.
	MaxPlainFrame = 4 << 20 // bytes
	// CostHeader is how many bytes of a frame Cost looks at.
	CostHeader = 2

	smallFrame = 4 << 10 // bytes
	// requestCost covers what a request takes beside its frame: its structs, its
	// slot in the order, its response.
	requestCost = 1 << 10 // bytes
	// plainGrowth bounds what decoding makes of one byte of a frame: kmsg takes
	// two bytes to be an element of at most 64.
	plainGrowth = 32
	// plainHeld is what a well-formed request holds of that while it waits.
	plainHeld = 2
	// elementBytes is the least frame size that makes one topic or partition of
	// a Produce plausible: a partition has at least a batch with one record.
	elementBytes = 40
	// elementCost is what decoding makes of one.
	elementCost = 104 // bytes
	// freeElements are plausible in every Produce.
	freeElements = 16
	// produceGrowth bounds what decoding makes of one byte of a Produce that
	// passed countProduce, beside freeElements.
	produceGrowth = (elementCost + elementBytes - 1) / elementBytes
)

// Cost says how much memory, in bytes, a frame of the given size takes from
// before it is read until its response is sent. header is the first CostHeader
// bytes of the frame. It returns ErrFrameSize if a frame of that API is never so
// long.
func Cost(header []byte, size int) (int64, error) { return CostWithin(header, size, 0) }

// CostWithin is Cost for a node with memoryBytes of request memory. It also allows a frame
// above MaxPlainFrame if decoding cannot take more than half of that memory.
func CostWithin(header []byte, size int, memoryBytes int64) (int64, error) {
	key, limit := kmsg.Key(binary.BigEndian.Uint16(header)), max(MaxPlainFrame, memoryBytes/2/plainGrowth)
	plain := key != kmsg.Produce
	switch {
	case plain && key != kmsg.SyncGroup && int64(size) > limit:
		return 0, fmt.Errorf("%w: %d bytes; requests other than Produce and SyncGroup are limited to %d, or to 1/%d of pawl.memory.max",
			ErrFrameSize, size, MaxPlainFrame, 2*plainGrowth)
	case size > smallFrame:
		return requestCost + int64(size), nil
	case plain:
		return requestCost + (1+plainGrowth)*int64(size), nil
	}
	return requestCost + freeElements*elementCost + (1+produceGrowth)*int64(size), nil
}

// Growth says how much memory, in bytes, decoding the frame may take, beside
// its Cost. It returns ErrMalformed for a Produce of more topics and partitions
// than fit into its length, and for a SyncGroup of too many assignments.
func Growth(frame []byte) (int64, error) {
	if len(frame) <= smallFrame {
		return 0, nil
	}
	key := kmsg.Key(binary.BigEndian.Uint16(frame))
	if key != kmsg.Produce && (key != kmsg.SyncGroup || len(frame) <= MaxPlainFrame) {
		return plainGrowth * int64(len(frame)), nil
	}
	r := newReader(frame)
	r.Span(2)
	version := r.Int16()
	r.Span(4)
	r.Span(r.size(false, 2)) // client id
	if key == kmsg.SyncGroup {
		growth, err := syncGroupGrowth(r, version)
		if err != nil {
			return 0, err
		}
		return growth + plainHeld*int64(len(frame)), nil
	}
	if version >= produceFlexible {
		r.skipTags()
	}
	elements, err := countProduce(r.Src, version)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return elementCost * int64(elements), nil
}

// Held says how much of a frame's Cost and Growth the decoded request still
// takes. It is never more.
func (r *Request) Held() (cost, growth int64) {
	elements := int64(2 * len(r.Produce))
	switch produce := r.Produce != nil; {
	case r.Size > smallFrame && produce:
		return requestCost + r.Size, elementCost * elements
	case r.Size > smallFrame:
		return requestCost + r.Size, plainHeld * r.Size
	case produce:
		return requestCost + r.Size + elementCost*elements, 0
	}
	return requestCost + (1+plainHeld)*r.Size, 0
}

// produceFlexible is the first version of Produce with compact lengths and tags.
const produceFlexible = 9

// produceTopicID is the first version of Produce that names topics by id.
const produceTopicID = 13

// countProduce walks a Produce body and counts its topics and partitions. It
// refuses one with too many for its length, before any memory is made for them.
func countProduce(p []byte, version int16) (elements int, err error) {
	flexible := version >= produceFlexible
	r := newReader(p)
	if version >= 3 {
		r.Span(r.size(flexible, 2)) // transactional id
	}
	r.Span(2 + 4) // acks, timeout
	most := freeElements + len(p)/elementBytes
	topics := r.size(flexible, 4)
	elements = topics
	for range topics {
		if elements > most || !r.Ok() {
			break
		}
		if version >= produceTopicID {
			r.Span(16)
		} else {
			r.Span(r.size(flexible, 2)) // name
		}
		partitions := r.size(flexible, 4)
		elements += partitions
		for range partitions {
			if elements > most || !r.Ok() {
				break
			}
			r.Span(4)
			r.Span(r.size(flexible, 4)) // records
			if flexible {
				r.skipTags()
			}
		}
		if flexible {
			r.skipTags()
		}
	}
	if elements > most {
		return 0, fmt.Errorf("more topics and partitions than %d bytes can hold", len(p))
	}
	return elements, nil // kmsg finds what else is wrong
}
