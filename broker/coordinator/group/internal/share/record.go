package share

import (
	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/format"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/partset"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// tagLinked is an empty tagged field that stands for epochValue.linked.
const tagLinked = wire.FirstTag

func (e *epochValue) encode() []byte {
	b := kbin.AppendInt32(format.NewValue(), e.number)
	b = kbin.AppendInt64(b, e.inputHash)
	if e.linked {
		const fields, size = 1, 0
		return append(kbin.AppendUvarint(append(b, fields), tagLinked), size)
	}
	return format.EndStruct(b)
}

func decodeEpoch(b []byte) (e *epochValue, err error) {
	err = format.DecodeValue(b, func(r *kbin.Reader) { e = &epochValue{number: r.Int32(), inputHash: r.Int64()} },
		func(tag uint32, _ *kbin.Reader) { e.linked = e.linked || tag == tagLinked })
	return e, err
}

func (m *member) encode() []byte {
	b := format.AppendNullableString(format.NewValue(), m.rack)
	b = format.AppendString(b, m.clientID)
	b = format.AppendString(b, m.clientHost)
	return format.EndStruct(format.AppendStrings(b, m.topicNames))
}

func decodeMember(b []byte) (m *member, err error) {
	err = format.DecodeValue(b, func(r *kbin.Reader) {
		m = &member{
			rack:       r.CompactNullableString(),
			clientID:   r.CompactString(),
			clientHost: r.CompactString(),
			topicNames: format.SortedUnique(format.ReadStrings(r)),
		}
	}, nil)
	return m, err
}

func (a assignment) encode() []byte {
	const stable = 0 // the only member state of a share group
	b := kbin.AppendInt32(format.NewValue(), a.epoch)
	b = kbin.AppendInt32(b, a.previousEpoch)
	b = append(b, stable)
	return format.EndStruct(partset.AppendTarget(b, a.partitions))
}

func decodeAssignment(b []byte) (a assignment, err error) {
	err = format.DecodeValue(b, func(r *kbin.Reader) {
		a.epoch, a.previousEpoch = r.Int32(), r.Int32()
		r.Int8() // the member state
		a.partitions = partset.ReadTarget(r)
	}, nil)
	return a, err
}

// topicList is one of the three lists of topics in a ShareTopics record, in the order of the record.
type topicList int

const (
	// initializingTopics have initializing partitions, or no initialized one. They may also be in the next list.
	initializingTopics topicList = iota
	initializedTopics
	deletingTopics // these have no array of partitions
)

func (list topicList) includes(_ metadata.TopicID, t topicState) bool {
	switch list {
	case initializingTopics:
		return len(t.initializing) > 0 || !t.deleting && len(t.initialized) == 0
	case initializedTopics:
		return len(t.initialized) > 0
	default:
		return t.deleting
	}
}

func (ts topicStates) encode() []byte {
	b := format.NewValue()
	for list := initializingTopics; list <= deletingTopics; list++ {
		ids := ts.idsWhere(list.includes)
		b = kbin.AppendCompactArrayLen(b, len(ids))
		for _, id := range ids {
			b = kbin.AppendUuid(b, id)
			b = format.AppendString(b, ts[id].name)
			switch list {
			case initializingTopics:
				b = format.AppendInts(b, ts[id].initializing)
			case initializedTopics:
				b = format.AppendInts(b, ts[id].initialized)
			}
			b = format.EndStruct(b)
		}
	}
	return format.EndStruct(b)
}

func decodeTopics(b []byte) (topicStates, error) {
	ts := topicStates{}
	err := format.DecodeValue(b, func(r *kbin.Reader) {
		for list := initializingTopics; list <= deletingTopics; list++ {
			for range r.CompactArrayLen() {
				id, t := readTopic(r, list)
				if list == initializedTopics {
					t.initializing = ts[id].initializing
				}
				ts[id] = t
			}
		}
	}, nil)
	return ts, err
}

func readTopic(r *kbin.Reader, list topicList) (metadata.TopicID, topicState) {
	id := r.Uuid()
	t := topicState{name: r.CompactString()}
	switch list {
	case initializingTopics:
		t.initializing = format.ReadInts(r)
	case initializedTopics:
		t.initialized = format.ReadInts(r)
	case deletingTopics:
		t.deleting = true
	}
	if !partset.IsStrictlyAscending(t.initialized) || !partset.IsStrictlyAscending(t.initializing) {
		format.FailReader(r)
	}
	format.SkipTags(r)
	return id, t
}
