package wire

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file estimates the memory that a request needs, so that a connection can reserve it before it is
// allocated. There are three amounts:
//   - The cost (CostWithin) is reserved before the body is read, and covers the frame and a fixed overhead.
//   - Growth is reserved before the frame is decoded, and is the most that decoding can allocate. It is a
//     separate step so that a client that sends a large frame slowly holds no more than the frame's size. For
//     a small frame, the cost includes it, which saves that step.
//   - Held is how much of those two the decoded request keeps until its response is sent.
//
// Reserving the cost and then Growth from separate budgets cannot deadlock, because a request that holds its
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
	// CostHeader is the number of leading bytes of a frame that CostWithin needs.
	CostHeader = 2

	// smallFrameBytes is the largest frame whose cost includes its Growth.
	smallFrameBytes = 4 << 10 // bytes
	// requestCost covers a request's fixed overhead: its structs, its slot in the connection's queue of responses
	// (Order) and its response.
	requestCost = 1 << 10 // bytes
	// plainGrowth bounds the decoded bytes per byte of a plain frame. In the worst case, kmsg decodes two
	// bytes of the frame into a struct of 64.
	plainGrowth = 32
	// plainHeld is the decoded bytes per byte of a well-formed plain frame. Held keeps that much.
	plainHeld = 2
	// minElementBytes is the minimum number of frame bytes per topic or partition of a Produce.
	// A partition carries at least one batch with one record.
	minElementBytes = 40
	// elementCost is the decoded size of one topic or partition.
	elementCost = 104 // bytes
	// baseElements is the number of topics and partitions that a Produce of any size may
	// have.
	baseElements = 16
	// produceGrowth bounds the decoded bytes per byte of a Produce that passed countProduceElements, not counting
	// baseElements. It is elementCost / minElementBytes, rounded up.
	produceGrowth = (elementCost + minElementBytes - 1) / minElementBytes
)

// CostWithin returns the bytes of memory to reserve for a frame of the given size, from before
// it is read until its response is sent. header is the frame's first CostHeader bytes. It
// returns ErrFrameSize if the frame exceeds the limit of its API.
//
// A frame may exceed MaxPlainFrame if decoding cannot take more than half of memoryBytes, the node's request memory.
func CostWithin(header []byte, size int, memoryBytes int64) (int64, error) {
	key := kmsg.Key(binary.BigEndian.Uint16(header))
	limit := max(MaxPlainFrame, memoryBytes/2/plainGrowth)
	plain := key != kmsg.Produce
	switch {
	case plain && key != kmsg.SyncGroup && int64(size) > limit:
		return 0, fmt.Errorf("%w: %d bytes; requests other than Produce and SyncGroup are limited to %d, or to 1/%d of pawl.memory.max",
			ErrFrameSize, size, MaxPlainFrame, 2*plainGrowth)
	case size > smallFrameBytes: // only the frame; Growth is reserved later
		return requestCost + int64(size), nil
	case plain:
		return requestCost + (1+plainGrowth)*int64(size), nil
	}
	// A small Produce: the frame, and the most elements that countProduceElements allows for its size.
	return requestCost + baseElements*elementCost + (1+produceGrowth)*int64(size), nil
}

// Growth returns the bytes of memory that decoding the frame may need in addition to its
// cost. It returns ErrMalformed for a Produce with more topics and partitions than its
// size allows, and for a SyncGroup with too many assignments.
func Growth(frame []byte) (int64, error) {
	if len(frame) <= smallFrameBytes {
		return 0, nil
	}
	key := kmsg.Key(binary.BigEndian.Uint16(frame))
	largeSyncGroup := key == kmsg.SyncGroup && len(frame) > MaxPlainFrame
	if key != kmsg.Produce && !largeSyncGroup {
		return plainGrowth * int64(len(frame)), nil
	}

	// Skip the header, and count the elements of the body.
	r := newReader(frame)
	r.Span(2) // API key; Span skips that many bytes
	version := r.Int16()
	r.Span(4)                      // correlation id
	r.Span(r.readLength(false, 2)) // client id, whose length is never compact and has 2 bytes
	if key == kmsg.SyncGroup {
		growth, err := syncGroupGrowth(r, version)
		if err != nil {
			return 0, err
		}
		return growth + plainHeld*int64(len(frame)), nil
	}
	if version >= produceFlexibleVersion {
		r.skipTags()
	}
	elements, err := countProduceElements(r.Src, version)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return elementCost * int64(elements), nil
}

// Held returns the parts of the frame's cost and Growth that the decoded request still
// needs. They never exceed what was reserved.
func (r *Request) Held() (cost, growth int64) {
	// r.Produce has an entry per partition. Count two elements for each, since it may have its own topic.
	elements := int64(2 * len(r.Produce))
	isProduce := r.Produce != nil
	switch {
	case r.Size > smallFrameBytes && isProduce:
		return requestCost + r.Size, elementCost * elements
	case r.Size > smallFrameBytes:
		return requestCost + r.Size, plainHeld * r.Size
	case isProduce:
		return requestCost + r.Size + elementCost*elements, 0
	}
	return requestCost + (1+plainHeld)*r.Size, 0
}

// produceFlexibleVersion is the first version of Produce with compact lengths and tags.
const produceFlexibleVersion = 9

// produceTopicIDVersion is the first version of Produce that names topics by id.
const produceTopicIDVersion = 13

// countProduceElements counts the topics and partitions of a Produce body without decoding it. It
// rejects a body with too many for its size, before memory is allocated for them.
func countProduceElements(body []byte, version int16) (elements int, err error) {
	flexible := version >= produceFlexibleVersion
	r := newReader(body)
	if version >= 3 {
		r.Span(r.readLength(flexible, 2)) // transactional id
	}
	r.Span(2 + 4) // acks, timeout
	limit := baseElements + len(body)/minElementBytes
	topics := r.readLength(flexible, 4)
	elements = topics
	for range topics {
		if elements > limit || !r.Ok() {
			break
		}
		if version >= produceTopicIDVersion {
			r.Span(16) // topic id
		} else {
			r.Span(r.readLength(flexible, 2)) // name
		}
		partitions := r.readLength(flexible, 4)
		elements += partitions
		for range partitions {
			if elements > limit || !r.Ok() {
				break
			}
			r.Span(4)                         // partition index
			r.Span(r.readLength(flexible, 4)) // records
			if flexible {
				r.skipTags()
			}
		}
		if flexible {
			r.skipTags()
		}
	}
	if elements > limit {
		return 0, fmt.Errorf("more topics and partitions than %d bytes can hold", len(body))
	}
	return elements, nil // kmsg detects any other malformation
}
