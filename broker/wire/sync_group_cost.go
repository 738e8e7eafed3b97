package wire

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A SyncGroup carries the assignments of a whole group, which only max.message.bytes limits in Kafka. Its frame may
// therefore exceed MaxPlainFrame, the size limit of most APIs. The memory for decoding such a frame is bounded by
// counting its elements first.
const (
	// maxSyncElements bounds the assignments and tagged fields of such a frame.
	maxSyncElements = 1 << 18
	// syncElementCost covers one of them, including the map that holds a tagged field.
	syncElementCost = 512 // bytes
)

// syncGroupGrowth returns the memory that decoding a large SyncGroup allocates for its elements, the
// assignments and tagged fields. It counts them by skipping through the frame. r must be positioned after
// the header's client id.
func syncGroupGrowth(r frameReader, version int16) (int64, error) {
	flexible := (&kmsg.SyncGroupRequest{Version: version}).IsFlexible()
	skipString := func() { r.Span(r.readLength(flexible, 2)) }
	elements := int64(0)
	// countTags skips a section of tagged fields and adds their number to elements.
	countTags := func() {
		if flexible {
			count := r // a copy, which leaves the count for skipTags
			elements += int64(count.Uvarint())
			r.skipTags()
		}
	}
	if flexible {
		r.skipTags() // of the header
	}
	skipString() // group id
	r.Span(4)    // generation
	skipString() // member id
	if version >= 3 {
		skipString() // instance id
	}
	if version >= 5 {
		skipString() // protocol type
		skipString() // protocol
	}
	assignments := r.readLength(flexible, 4)
	elements += int64(assignments)
	for ; assignments > 0 && elements <= maxSyncElements && r.Ok(); assignments-- {
		skipString()                      // member id
		r.Span(r.readLength(flexible, 4)) // assignment
		countTags()
	}
	// The last tagged fields are those of the request itself.
	countTags()
	if elements > maxSyncElements || !r.Ok() {
		return 0, fmt.Errorf("%w: SyncGroup is truncated, or has more than %d assignments and tagged fields", ErrMalformed, maxSyncElements)
	}
	return syncElementCost * elements, nil
}
