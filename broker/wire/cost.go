package wire

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file estimates the memory that a request needs, so that a connection can reserve it before it is
// allocated. There are three amounts:
//   - Cost is reserved before the body is read, and covers the frame and a fixed overhead.
//   - Growth is reserved before the frame is decoded, and is the most that decoding can allocate. It is a
//     separate step so that a client that sends a large frame slowly holds no more than the frame's size. For
//     a small frame, Cost includes it, which saves that step.
//   - Held is how much of those two the decoded request keeps until its response is sent.
//
// Reserving Cost and then Growth from separate budgets cannot deadlock, because a request that holds its
// Growth waits for no more memory.
//
// The Growth of a plain request, which is any but a Produce, is a multiple of its frame's size. A Produce
// frame is mostly records, which are not copied, so that bound would be far too high. Its Growth is computed
// by counting its elements, the topics and partitions. The same is done for the assignments of a very large
// SyncGroup.

const (
	// MaxPlainFrame is the frame size limit of all APIs except Produce and SyncGroup, unless
	// the request memory allows more. It fits 100,000 partitions.
	MaxPlainFrame = 4 << 20 // bytes
	// CostHeader is the number of leading bytes of a frame that Cost needs.
	CostHeader = 2

	// smallFrame is the largest frame whose Cost includes its Growth.
	smallFrame = 4 << 10 // bytes
	// requestCost covers a request's fixed overhead: its structs, its slot in the Order and
	// its response.
	requestCost = 1 << 10 // bytes
	// plainGrowth bounds the decoded bytes per byte of a plain frame. In the worst case, kmsg decodes two
	// bytes of the frame into a struct of 64.
	plainGrowth = 32
	// plainHeld is the decoded bytes per byte of a well-formed plain frame. Held keeps that much.
	plainHeld = 2
	// elementBytes is the minimum number of frame bytes per topic or partition of a Produce.
	// A partition carries at least one batch with one record.
	elementBytes = 40
	// elementCost is the decoded size of one topic or partition.
	elementCost = 104 // bytes
	// freeElements is the number of topics and partitions that a Produce of any size may
	// have.
	freeElements = 16
	// produceGrowth bounds the decoded bytes per byte of a Produce that passed countProduce, not counting
	// freeElements. It is elementCost / elementBytes, rounded up.
	produceGrowth = (elementCost + elementBytes - 1) / elementBytes
)

// Cost returns the bytes of memory to reserve for a frame of the given size, from before
// it is read until its response is sent. header is the frame's first CostHeader bytes. It
// returns ErrFrameSize if the frame exceeds the limit of its API.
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
	case size > smallFrame: // only the frame; Growth is reserved later
		return requestCost + int64(size), nil
	case plain:
		return requestCost + (1+plainGrowth)*int64(size), nil
	}
	// A small Produce: the frame, and the most elements that countProduce allows for its size.
	return requestCost + freeElements*elementCost + (1+produceGrowth)*int64(size), nil
}

// Growth returns the bytes of memory that decoding the frame may need in addition to its
// Cost. It returns ErrMalformed for a Produce with more topics and partitions than its
// size allows, and for a SyncGroup with too many assignments.
func Growth(frame []byte) (int64, error) {
	if len(frame) <= smallFrame {
		return 0, nil
	}
	key := kmsg.Key(binary.BigEndian.Uint16(frame))
	// Elements are counted only for a Produce and for a SyncGroup above MaxPlainFrame.
	if key != kmsg.Produce && (key != kmsg.SyncGroup || len(frame) <= MaxPlainFrame) {
		return plainGrowth * int64(len(frame)), nil
	}
	r := newReader(frame)
	r.Span(2) // API key; Span skips that many bytes
	version := r.Int16()
	r.Span(4)                // correlation id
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

// Held returns the parts of the frame's Cost and Growth that the decoded request still
// needs. They never exceed what was reserved.
func (r *Request) Held() (cost, growth int64) {
	// r.Produce has an entry per partition. Count two elements for each, since it may have its own topic.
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

// countProduce counts the topics and partitions of a Produce body without decoding it. It
// rejects a body with too many for its size, before memory is allocated for them.
func countProduce(p []byte, version int16) (elements int, err error) {
	flexible := version >= produceFlexible
	r := newReader(p)
	if version >= 3 {
		r.Span(r.size(flexible, 2)) // transactional id
	}
	r.Span(2 + 4) // acks, timeout
	limit := freeElements + len(p)/elementBytes
	topics := r.size(flexible, 4)
	elements = topics
	for range topics {
		if elements > limit || !r.Ok() {
			break
		}
		if version >= produceTopicID {
			r.Span(16) // topic id
		} else {
			r.Span(r.size(flexible, 2)) // name
		}
		partitions := r.size(flexible, 4)
		elements += partitions
		for range partitions {
			if elements > limit || !r.Ok() {
				break
			}
			r.Span(4)                   // partition index
			r.Span(r.size(flexible, 4)) // records
			if flexible {
				r.skipTags()
			}
		}
		if flexible {
			r.skipTags()
		}
	}
	if elements > limit {
		return 0, fmt.Errorf("more topics and partitions than %d bytes can hold", len(p))
	}
	return elements, nil // kmsg detects any other malformation
}
