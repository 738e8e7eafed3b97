package wire

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file encodes responses. Fetch has its own encoder, so that records are sent from log files without
// being copied.

// A Frame is a sequence of encoded responses: bytes, with holes that are filled from file
// regions when it is sent. The zero value is empty.
type Frame struct {
	Bytes []byte // all bytes except those of the holes
	Holes []Hole // sorted by At
	size  int64
}

// A Hole is a file region that is sent before Bytes[At].
type Hole struct {
	At     int
	Region storage.Region // not empty
}

// Reset empties the frame and keeps its memory.
func (f *Frame) Reset() {
	clear(f.Holes)
	f.Bytes, f.Holes, f.size = f.Bytes[:0], f.Holes[:0], 0
}

// Size returns the length of the frame in bytes, including the holes.
func (f *Frame) Size() int64 { return f.size }

// Append appends a length-prefixed response with the given correlation id. body is a
// kmsg.Response with its version set, or a *FetchResponse. It fails only for a response of
// 2 GiB or more, and then leaves the frame unchanged.
func (f *Frame) Append(correlation int32, body Body) error {
	start, holes := len(f.Bytes), len(f.Holes)
	f.Bytes = append(f.Bytes, 0, 0, 0, 0) // the length, set below
	f.Bytes = binary.BigEndian.AppendUint32(f.Bytes, uint32(correlation))
	var regions int64 // bytes in the new holes
	switch b := body.(type) {
	case *FetchResponse:
		regions = f.appendFetch(b)
	case kmsg.Response:
		if flexibleHeader(b) {
			f.Bytes = append(f.Bytes, 0) // no tags
		}
		f.Bytes = b.AppendTo(f.Bytes)
	default:
		assert.That(false, "wire: unknown response type")
	}
	size := int64(len(f.Bytes)-start) + regions
	if size-PrefixSize > math.MaxInt32 {
		f.Bytes, f.Holes = f.Bytes[:start], f.Holes[:holes]
		return fmt.Errorf("%w: response of %d bytes", ErrFrameSize, size)
	}
	binary.BigEndian.PutUint32(f.Bytes[start:], uint32(size-PrefixSize))
	f.size += size
	return nil
}

// The Fetch versions that introduced each feature, and encoding constants.
const (
	fetchFlexible     = 12
	fetchError        = 7  // error code and session id
	fetchLogStart     = 5  // log start offset
	fetchReadReplica  = 11 // preferred read replica
	fetchTopicID      = 13 // topic ids in place of names
	fetchNodes        = 16 // endpoints of the current leaders
	noReadReplica     = ^uint32(0)
	nullArray         = ^uint32(0)
	nullCompactArray  = 0
	compactLengthBias = 1 // a compact length is encoded as the length plus one
)

// appendFetch appends r's header and body, with holes for its regions, and returns the
// total length of those regions. Records are never null, because librdkafka treats null as
// a malformed message set.
//
// Sources: KIP-74 (one batch whatever its size), KIP-227 (sessions), KIP-392
// (read replica), KIP-516 (topic ids).
func (f *Frame) appendFetch(r *FetchResponse) (regions int64) {
	p, be, v := f.Bytes, binary.BigEndian, r.Version
	flexible := v >= fetchFlexible
	if flexible {
		p = append(p, 0) // header: no tags
	}
	p = be.AppendUint32(p, uint32(r.ThrottleMillis))
	if v >= fetchError {
		p = be.AppendUint16(p, uint16(r.ErrorCode))
		p = be.AppendUint32(p, uint32(r.SessionID))
	}
	p = appendLength(p, len(r.Topics), flexible)
	for i := range r.Topics {
		t := &r.Topics[i]
		switch {
		case v >= fetchTopicID:
			p = append(p, t.TopicID[:]...)
		case flexible:
			p = appendLength(p, len(t.Topic), true)
			p = append(p, t.Topic...)
		default:
			p = be.AppendUint16(p, uint16(len(t.Topic)))
			p = append(p, t.Topic...)
		}
		p = appendLength(p, len(t.Partitions), flexible)
		for j := range t.Partitions {
			part := &t.Partitions[j]
			p = appendFetchPartition(p, part, v)
			if n := part.Records.Len; n > 0 {
				f.Holes = append(f.Holes, Hole{len(p), part.Records})
				regions += n
			}
			if flexible {
				p = appendPartitionTags(p, part)
			}
		}
		if flexible {
			p = append(p, 0) // topic: no tags
		}
	}
	if flexible {
		p = appendNodes(p, r.Nodes, v)
	}
	f.Bytes = p
	return regions
}

// appendFetchPartition appends the fields that precede a partition's records.
func appendFetchPartition(p []byte, part *FetchPartition, v int16) []byte {
	be, flexible := binary.BigEndian, v >= fetchFlexible
	p = be.AppendUint32(p, uint32(part.Partition))
	p = be.AppendUint16(p, uint16(part.ErrorCode))
	p = be.AppendUint64(p, uint64(part.HighWatermark))
	p = be.AppendUint64(p, uint64(part.LastStableOffset))
	if v >= fetchLogStart {
		p = be.AppendUint64(p, uint64(part.LogStartOffset))
	}
	p = appendAborted(p, part.Aborted, flexible)
	if v >= fetchReadReplica {
		replica := noReadReplica
		if part.More != nil {
			replica = uint32(part.More.ReadReplica)
		}
		p = be.AppendUint32(p, replica)
	}
	return appendLength(p, int(part.Records.Len), flexible)
}

// appendAborted adds the aborted transactions, which are null for read_uncommitted.
func appendAborted(p []byte, list *[]storage.AbortedTxn, flexible bool) []byte {
	switch {
	case list == nil && flexible:
		return append(p, nullCompactArray)
	case list == nil:
		return binary.BigEndian.AppendUint32(p, nullArray)
	}
	p = appendLength(p, len(*list), flexible)
	for _, a := range *list {
		if p = kbin.AppendInt64(kbin.AppendInt64(p, int64(a.Producer)), int64(a.First)); flexible {
			p = append(p, 0) // no tags
		}
	}
	return p
}

// Tagged fields of a Fetch response, and the sizes of their values in bytes. The last byte of each of
// Kafka's values is its own empty tag section.
const (
	tagDiverging     = 0
	tagDivergingSize = 4 + 8 + 1 // epoch, end offset, no tags
	tagLeader        = 1
	tagLeaderSize    = 4 + 4 + 1 // leader id, leader epoch, no tags
	tagNodes         = 0         // of the whole response

	// tagCompaction is pawl's own and goes to followers only: three int64 offsets.
	tagCompaction     = 10000
	tagCompactionSize = 3 * 8
)

// appendPartitionTags appends the tag section of one partition: Kafka's tags, then pawl's.
func appendPartitionTags(p []byte, part *FetchPartition) []byte {
	count := len(p) // position of the section's one-byte tag count, which appendMore writes
	p = appendMore(p, part.More)
	if c := part.Compaction; c != (storage.Compaction{}) {
		p[count]++
		p = append(binary.AppendUvarint(p, tagCompaction), tagCompactionSize)
		for _, offset := range [...]record.Offset{c.Clean, c.Purged, c.Reach} {
			p = binary.BigEndian.AppendUint64(p, uint64(offset))
		}
	}
	return p
}

// appendMore starts the tag section of one partition and appends Kafka's tags. The section begins with the
// number of tags, which starts at 0 and is incremented in place for each.
//
// Sources: KIP-595 (diverging epoch), KIP-951 (current leader).
func appendMore(p []byte, m *FetchMore) []byte {
	if m == nil {
		return append(p, 0)
	}
	be, count := binary.BigEndian, len(p)
	p = append(p, 0)
	if m.Diverging.Epoch != record.NoEpoch {
		p[count]++
		p = append(p, tagDiverging, tagDivergingSize)
		p = be.AppendUint32(p, uint32(m.Diverging.Epoch))
		p = be.AppendUint64(p, uint64(m.Diverging.End))
		p = append(p, 0)
	}
	if m.Leader != metadata.NoNode {
		p[count]++
		p = append(p, tagLeader, tagLeaderSize)
		p = be.AppendUint32(p, uint32(m.Leader))
		p = be.AppendUint32(p, uint32(m.LeaderEpoch))
		p = append(p, 0)
	}
	return p
}

// appendNodes appends the response's top-level tags: the endpoints of the leaders that its
// partitions name.
//
// Source: KIP-951.
func appendNodes(p []byte, nodes []Node, version int16) []byte {
	if len(nodes) == 0 || version < fetchNodes {
		return append(p, 0)
	}
	be := binary.BigEndian
	value := appendLength(nil, len(nodes), true)
	for i := range nodes {
		n := &nodes[i]
		value = be.AppendUint32(value, uint32(n.ID))
		value = kbin.AppendCompactString(value, n.Host)
		value = be.AppendUint32(value, uint32(n.Port))
		if n.Rack == "" {
			value = append(value, nullCompactArray)
		} else {
			value = kbin.AppendCompactString(value, n.Rack)
		}
		value = append(value, 0) // no tags
	}
	p = append(p, 1, tagNodes) // the tag count, and the one tag
	p = binary.AppendUvarint(p, uint64(len(value)))
	return append(p, value...)
}

// appendLength adds the length of an array or byte string.
func appendLength(p []byte, n int, compact bool) []byte {
	if compact {
		return binary.AppendUvarint(p, uint64(n)+compactLengthBias)
	}
	return binary.BigEndian.AppendUint32(p, uint32(n))
}
