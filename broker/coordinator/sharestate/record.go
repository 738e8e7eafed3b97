package sharestate

// This file encodes and decodes the records of __share_group_state, which are Kafka's ShareSnapshotKey and
// ShareSnapshotValue, version 0.

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/pawlbroker/pawl/storage/record"
)

const (
	snapshotKeyVersion   = 0
	snapshotValueVersion = 0
	// tagDeliveryCompleteCount is a tagged field of the value. It is omitted for -1.
	tagDeliveryCompleteCount = 0

	// The encoded sizes of a key without its group id, of a value without batches (at most), and of a batch.
	keyBytes   = 24
	valueBytes = 50
	batchBytes = 20
)

var errMalformed = errors.New("malformed share state record")

func (k Key) encode() []byte {
	b := kbin.AppendInt16(make([]byte, 0, keyBytes+len(k.Group)), snapshotKeyVersion)
	b = kbin.AppendString(b, k.Group)
	b = kbin.AppendUuid(b, k.TopicID)
	return kbin.AppendInt32(b, k.Partition)
}

func decodeKey(b []byte) (Key, error) {
	r := kbin.Reader{Src: b}
	version := r.Int16()
	k := Key{Group: r.String(), TopicID: r.Uuid(), Partition: r.Int32()}
	if version != snapshotKeyVersion || !r.Ok() || len(r.Src) > 0 {
		return Key{}, fmt.Errorf("%w: key of version %d and %d bytes", errMalformed, version, len(b))
	}
	return k, nil
}

func (s *State) maxEncodedBytes() int { return valueBytes + batchBytes*len(s.Batches) }

func (s *State) encode() []byte {
	b := kbin.AppendInt16(make([]byte, 0, s.maxEncodedBytes()), snapshotValueVersion)
	b = kbin.AppendInt32(b, s.SnapshotEpoch)
	b = kbin.AppendInt32(b, s.StateEpoch)
	b = kbin.AppendInt32(b, int32(s.LeaderEpoch))
	b = kbin.AppendInt64(b, int64(s.StartOffset))
	b = kbin.AppendInt64(b, int64(s.CreatedAt))
	b = kbin.AppendInt64(b, int64(s.WrittenAt))
	b = kbin.AppendCompactArrayLen(b, len(s.Batches))
	const noTags = 0
	for _, batch := range s.Batches {
		b = kbin.AppendInt64(b, int64(batch.Base))
		b = kbin.AppendInt64(b, int64(batch.Next-1))
		b = kbin.AppendInt8(b, int8(batch.State))
		b = kbin.AppendInt16(b, batch.DeliveryCount)
		b = append(b, noTags)
	}
	if s.DeliveryCompleteCount == unset {
		return append(b, noTags)
	}
	const oneTag, int32Bytes = 1, 4
	return kbin.AppendInt32(append(b, oneTag, tagDeliveryCompleteCount, int32Bytes), s.DeliveryCompleteCount)
}

// decodeState decodes the value of a record, and rejects a state that the coordinator could not have written.
func decodeState(b []byte) (*State, error) {
	r := &kbin.Reader{Src: b}
	if version := r.Int16(); version != snapshotValueVersion {
		return nil, fmt.Errorf("%w: value version %d", errMalformed, version)
	}
	s := &State{
		SnapshotEpoch: r.Int32(), StateEpoch: r.Int32(), LeaderEpoch: record.LeaderEpoch(r.Int32()), StartOffset: record.Offset(r.Int64()),
		CreatedAt: record.Timestamp(r.Int64()), WrittenAt: record.Timestamp(r.Int64()), DeliveryCompleteCount: unset,
	}
	count := int(r.CompactArrayLen())
	s.Batches = make([]Batch, 0, max(min(count, len(r.Src)/batchBytes), 0))
	for i := 0; i < count && r.Ok(); i++ {
		batch, err := newBatch(r.Int64(), r.Int64(), r.Int8(), r.Int16())
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errMalformed, err)
		}
		s.Batches = append(s.Batches, batch)
		readTags(r)
	}
	if field := readTags(r); field != nil {
		fieldReader := kbin.Reader{Src: field}
		s.DeliveryCompleteCount = fieldReader.Int32()
	}
	belowStart := len(s.Batches) > 0 && s.Batches[0].Base < s.StartOffset
	if !r.Ok() || len(r.Src) > 0 || s.StartOffset < unset || belowStart || !isNormalized(s.Batches) {
		return nil, fmt.Errorf("%w: value of %d bytes", errMalformed, len(b))
	}
	return s, nil
}

// readTags reads the tagged fields that end a struct, and returns tagDeliveryCompleteCount if it is present.
func readTags(r *kbin.Reader) (count []byte) {
	for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
		tag := r.Uvarint()
		field := r.Span(int(r.Uvarint()))
		if tag == tagDeliveryCompleteCount {
			count = field
		}
	}
	return count
}
