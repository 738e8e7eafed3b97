package partset

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/assignor"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
)

// minTopicBytes is the encoded size of a topic without partitions.
const minTopicBytes = 18

// Encode appends the set as an array of topics. Each has its id, its partitions and, as tagged field 0,
// their assignment epochs.
func (set Set) Encode(b []byte) []byte {
	b = kbin.AppendCompactArrayLen(b, len(set))
	for _, t := range set {
		b = kbin.AppendUuid(b, t.Topic)
		b = format.AppendInts(b, t.Partitions)
		b = format.EndStructWithTag0(b, format.AppendInts(nil, t.Epochs))
	}
	return b
}

// Read is the inverse of Set.encode. It also reads a target assignment, which has the
// same format without the epochs.
func Read(r *kbin.Reader) Set {
	n := r.CompactArrayLen()
	set := slices.Grow(Set(nil), max(min(int(n), len(r.Src)/minTopicBytes), 0))
	for range n {
		t := Topic{Topic: r.Uuid(), Partitions: format.ReadInts(r)}
		format.EachTag(r, func(tag uint32, r *kbin.Reader) {
			if tag == 0 {
				t.Epochs = format.ReadInts(r)
			}
		})
		if len(t.Epochs) != len(t.Partitions) {
			t.Epochs = make([]int32, len(t.Partitions)) // all 0; Kafka before 4.3 writes no epochs
		}
		if !r.Ok() {
			return nil
		}
		set = append(set, t)
	}
	return set.Normalized()
}

// AppendTarget appends an assignment as an array of topics, without epochs.
func AppendTarget(b []byte, a assignor.Assignment) []byte {
	b = slices.Grow(b, len(a)*(minTopicBytes+4)+4) // enough for one partition of each topic
	return format.AppendStructs(b, a, func(b []byte, t assignor.TopicPartitions) []byte {
		return format.AppendInts(kbin.AppendUuid(b, t.Topic), t.Partitions)
	})
}

// EncodeTarget returns the value of a member's target assignment.
func EncodeTarget(a assignor.Assignment) []byte {
	return format.EndStruct(AppendTarget(format.NewValue(), a))
}

func DecodeTarget(b []byte) (a assignor.Assignment, err error) {
	err = format.DecodeValue(b, func(r *kbin.Reader) { a = ReadTarget(r) }, nil)
	return a, err
}

// ReadTarget is the inverse of AppendTarget. It builds a Set only for an assignment that needs normalizing.
func ReadTarget(r *kbin.Reader) assignor.Assignment {
	start := *r
	n := r.CompactArrayLen()
	a := slices.Grow(assignor.Assignment(nil), max(min(int(n), len(r.Src)/minTopicBytes), 0))
	for i := range n {
		t := assignor.TopicPartitions{Topic: r.Uuid(), Partitions: format.ReadInts(r)}
		hasTags := r.Uvarint() > 0
		inOrder := (i == 0 || CompareTopics(a[i-1].Topic, t.Topic) < 0) && IsStrictlyAscending(t.Partitions)
		if hasTags || !inOrder || len(t.Partitions) == 0 {
			*r = start
			return Read(r).ToTarget()
		}
		a = append(a, t)
	}
	return a
}
