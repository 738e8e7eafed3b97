package wire

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file encodes responses. Fetch and ShareFetch have their own encoders, so that records are sent from log
// files without being copied.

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
	f.Bytes = f.Bytes[:0]
	f.Holes = f.Holes[:0]
	f.size = 0
}

// Size returns the length of the frame in bytes, including the holes.
func (f *Frame) Size() int64 { return f.size }

// Append appends a length-prefixed response with the given correlation id. body is a
// kmsg.Response with its version set, or a *FetchResponse. It fails only for a response of
// 2 GiB or more or with a string beyond Kafka's limit, and then leaves the frame unchanged.
func (f *Frame) Append(correlation int32, body Body) error {
	start, holes := len(f.Bytes), len(f.Holes)
	f.Bytes = append(f.Bytes, 0, 0, 0, 0) // the length, set below
	f.Bytes = binary.BigEndian.AppendUint32(f.Bytes, uint32(correlation))
	var regionBytes int64 // bytes in the new holes
	switch b := body.(type) {
	case *FetchResponse:
		regionBytes = f.appendFetch(b)
	case *ShareFetchResponse:
		regionBytes = f.appendShareFetch(b)
	case kmsg.Response:
		if hasFlexibleHeader(b) {
			f.Bytes = append(f.Bytes, 0) // no tags
		}
		encoded := b.AppendTo(f.Bytes)
		if encoded == nil {
			f.Bytes = f.Bytes[:start]
			return fmt.Errorf("%s response: %w", apiName(kmsg.Key(b.Key())), errLongString)
		}
		f.Bytes = encoded
		if isTwoPhaseInit(b.Key(), b.GetVersion()) {
			f.Bytes = withoutPreparedTxn(f.Bytes)
		}
	default:
		assert.That(false, "wire: unknown response type")
	}
	size := int64(len(f.Bytes)-start) + regionBytes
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
	fetchFlexibleVersion    = 12
	fetchSessionVersion     = 7  // error code and session id
	fetchLogStartVersion    = 5  // log start offset
	fetchReadReplicaVersion = 11 // preferred read replica
	fetchTopicIDVersion     = 13 // topic ids in place of names
	fetchNodesVersion       = 16 // endpoints of the current leaders
	noReadReplica           = ^uint32(0)
	nullArray               = ^uint32(0)
	nullCompactArray        = 0
	compactLengthBias       = 1 // a compact length is encoded as the length plus one
)

// appendFetch appends resp's header and body, with holes for its regions, and returns the
// total length of those regions. Records are never null, because librdkafka treats null as
// a malformed message set.
//
// Sources: KIP-74 (one batch whatever its size), KIP-227 (sessions), KIP-392
// (read replica), KIP-516 (topic ids).
func (f *Frame) appendFetch(resp *FetchResponse) (regionBytes int64) {
	buf, version := f.Bytes, resp.Version
	flexible := version >= fetchFlexibleVersion
	if flexible {
		buf = append(buf, 0) // header: no tags
	}
	buf = binary.BigEndian.AppendUint32(buf, uint32(resp.ThrottleMillis))
	if version >= fetchSessionVersion {
		buf = binary.BigEndian.AppendUint16(buf, uint16(resp.ErrorCode))
		buf = binary.BigEndian.AppendUint32(buf, uint32(resp.SessionID))
	}
	buf = appendLength(buf, len(resp.Topics), flexible)
	for i := range resp.Topics {
		t := &resp.Topics[i]
		switch {
		case version >= fetchTopicIDVersion:
			buf = append(buf, t.TopicID[:]...)
		case flexible:
			buf = appendLength(buf, len(t.Topic), true)
			buf = append(buf, t.Topic...)
		default:
			buf = binary.BigEndian.AppendUint16(buf, uint16(len(t.Topic)))
			buf = append(buf, t.Topic...)
		}
		buf = appendLength(buf, len(t.Partitions), flexible)
		for j := range t.Partitions {
			part := &t.Partitions[j]
			buf = appendFetchPartition(buf, part, version)
			if n := part.Records.Len; n > 0 {
				f.Holes = append(f.Holes, Hole{len(buf), part.Records})
				regionBytes += n
			}
			if flexible {
				buf = appendPartitionTags(buf, part)
			}
		}
		if flexible {
			buf = append(buf, 0) // topic: no tags
		}
	}
	if flexible {
		countPos := len(buf)
		buf = appendNodes(buf, resp.Nodes, version)
		if resp.Partial {
			buf = appendEmptyTag(buf, countPos, tagPartial)
		}
	}
	f.Bytes = buf
	return regionBytes
}

// appendFetchPartition appends the fields that precede a partition's records.
func appendFetchPartition(buf []byte, part *FetchPartition, version int16) []byte {
	flexible := version >= fetchFlexibleVersion
	buf = binary.BigEndian.AppendUint32(buf, uint32(part.Partition))
	buf = binary.BigEndian.AppendUint16(buf, uint16(part.ErrorCode))
	buf = binary.BigEndian.AppendUint64(buf, uint64(part.HighWatermark))
	buf = binary.BigEndian.AppendUint64(buf, uint64(part.LastStableOffset))
	if version >= fetchLogStartVersion {
		buf = binary.BigEndian.AppendUint64(buf, uint64(part.LogStartOffset))
	}
	buf = appendAborted(buf, part.Aborted, flexible)
	if version >= fetchReadReplicaVersion {
		replica := noReadReplica
		if part.More != nil { // More holds the rarely used fields
			replica = uint32(part.More.ReadReplica)
		}
		buf = binary.BigEndian.AppendUint32(buf, replica)
	}
	return appendLength(buf, int(part.Records.Len), flexible)
}

// appendAborted adds the aborted transactions, which are null for read_uncommitted.
func appendAborted(buf []byte, list *[]storage.AbortedTxn, flexible bool) []byte {
	switch {
	case list == nil && flexible:
		return append(buf, nullCompactArray)
	case list == nil:
		return binary.BigEndian.AppendUint32(buf, nullArray)
	}
	buf = appendLength(buf, len(*list), flexible)
	for _, a := range *list {
		buf = kbin.AppendInt64(buf, int64(a.Producer))
		buf = kbin.AppendInt64(buf, int64(a.First))
		if flexible {
			buf = append(buf, 0) // no tags
		}
	}
	return buf
}

// Tagged fields of a Fetch response, and the sizes of their values in bytes. The last byte of each of
// Kafka's values is its own empty tag section.
const (
	tagDiverging     = 0
	tagDivergingSize = 4 + 8 + 1 // epoch, end offset, no tags
	tagLeader        = 1
	tagLeaderSize    = 4 + 4 + 1 // leader id, leader epoch, no tags
	tagNodes         = 0         // of the whole response

	// tagCompaction is pawl's own and goes to followers and backups only. It says how far the log has been compacted,
	// as the three int64 offsets of storage.Compaction.
	tagCompaction     = backupwire.CompactionTag
	tagCompactionSize = 3 * 8
	// tagFollowerStart is pawl's own too. It tells a follower where its empty log must start, because the earlier
	// records are in the object store: an int64 offset, and the producer state at that offset.
	tagFollowerStart = 10011
	// tagExpiredBelow is FetchedPartition.ExpiredBelow, as an int64. A follower that ignores it only keeps producers longer.
	tagExpiredBelow = 10012
)

// appendPartitionTags appends the tag section of one partition: Kafka's tags, then pawl's.
func appendPartitionTags(buf []byte, part *FetchPartition) []byte {
	countPos := len(buf) // position of the section's one-byte tag count, which appendKafkaTags writes
	buf = appendKafkaTags(buf, part.More)
	if c := part.Compaction; c != (storage.Compaction{}) {
		buf[countPos]++
		buf = binary.AppendUvarint(buf, tagCompaction)
		buf = append(buf, tagCompactionSize)
		for _, offset := range [...]record.Offset{c.Clean, c.Purged, c.Reach} {
			buf = binary.BigEndian.AppendUint64(buf, uint64(offset))
		}
	}
	if part.More != nil && part.More.Start != nil {
		start := part.More.Start
		buf[countPos]++
		buf = binary.AppendUvarint(buf, tagFollowerStart)
		buf = binary.AppendUvarint(buf, uint64(8+len(start.Producers)))
		buf = append(binary.BigEndian.AppendUint64(buf, uint64(start.Offset)), start.Producers...)
	}
	if part.ExpiredBelow > 0 {
		buf[countPos]++
		buf = append(binary.AppendUvarint(buf, tagExpiredBelow), 8)
		buf = binary.BigEndian.AppendUint64(buf, uint64(part.ExpiredBelow))
	}
	if part.Held {
		buf = appendEmptyTag(buf, countPos, tagHeld)
	}
	return buf
}

// appendEmptyTag adds a field without a value to the tag section whose one-byte count is at countPos.
func appendEmptyTag(buf []byte, countPos int, tag uint32) []byte {
	buf[countPos]++
	return append(binary.AppendUvarint(buf, uint64(tag)), 0)
}

// appendKafkaTags starts the tag section of one partition and appends Kafka's tags. The section begins with the
// number of tags, which starts at 0 and is incremented in place for each.
//
// Sources: KIP-595 (diverging epoch), KIP-951 (current leader).
func appendKafkaTags(buf []byte, more *FetchMore) []byte {
	if more == nil {
		return append(buf, 0)
	}
	countPos := len(buf)
	buf = append(buf, 0)
	if more.Diverging.Epoch != record.NoEpoch {
		buf[countPos]++
		buf = append(buf, tagDiverging, tagDivergingSize)
		buf = binary.BigEndian.AppendUint32(buf, uint32(more.Diverging.Epoch))
		buf = binary.BigEndian.AppendUint64(buf, uint64(more.Diverging.End))
		buf = append(buf, 0)
	}
	if more.Leader != metadata.NoNode {
		buf[countPos]++
		buf = append(buf, tagLeader, tagLeaderSize)
		buf = binary.BigEndian.AppendUint32(buf, uint32(more.Leader))
		buf = binary.BigEndian.AppendUint32(buf, uint32(more.LeaderEpoch))
		buf = append(buf, 0)
	}
	return buf
}

// appendNodes appends the response's top-level tags: the endpoints of the leaders that its
// partitions name.
//
// Source: KIP-951.
func appendNodes(buf []byte, nodes []Node, version int16) []byte {
	if len(nodes) == 0 || version < fetchNodesVersion {
		return append(buf, 0)
	}
	value := appendLength(nil, len(nodes), true)
	for i := range nodes {
		n := &nodes[i]
		value = binary.BigEndian.AppendUint32(value, uint32(n.ID))
		value = kbin.AppendCompactString(value, n.Host)
		value = binary.BigEndian.AppendUint32(value, uint32(n.Port))
		if n.Rack == "" {
			value = append(value, nullCompactArray)
		} else {
			value = kbin.AppendCompactString(value, n.Rack)
		}
		value = append(value, 0) // no tags
	}
	buf = append(buf, 1, tagNodes) // the tag count, and the one tag
	buf = binary.AppendUvarint(buf, uint64(len(value)))
	return append(buf, value...)
}

// appendLength adds the length of an array or byte string.
func appendLength(buf []byte, n int, compact bool) []byte {
	if compact {
		return binary.AppendUvarint(buf, uint64(n)+compactLengthBias)
	}
	return binary.BigEndian.AppendUint32(buf, uint32(n))
}
