package group

// This file encodes and decodes the records of share groups, in Kafka's formats. The helpers are in
// consumer_record.go: newValue starts a value, endStruct ends a struct without tagged fields, and decodeValue
// checks the version and any failed read.

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// Key versions of the records of share groups. Kafka's version 12, the epoch of the target assignment, is not
// used, since that is always the group epoch.
const (
	shareMemberKey     = 10 // ShareGroupMemberMetadata
	shareEpochKey      = 11 // ShareGroupMetadata
	shareTargetKey     = 13 // ShareGroupTargetAssignmentMember
	shareAssignmentKey = 14 // ShareGroupCurrentMemberAssignment
	shareTopicsKey     = 15 // ShareGroupStatePartitionMetadata
)

// shareKey is the key of a record of a share group. kind is one of the key versions above.
type shareKey struct {
	kind          uint16
	group, member string
}

// stateEpochKey is the key of the shard's last state epoch, which fences its requests to the share coordinators.
// That is stored as the epoch record of the empty group id, which no share group has.
func stateEpochKey() shareKey { return shareKey{kind: shareEpochKey} }

func (k shareKey) hasMember() bool {
	return k.kind == shareMemberKey || k.kind == shareTargetKey || k.kind == shareAssignmentKey
}

func (k shareKey) encode() []byte {
	b := kbin.AppendUint16(make([]byte, 0, 6+len(k.group)+len(k.member)), k.kind)
	b = kbin.AppendString(b, k.group)
	if k.hasMember() {
		b = kbin.AppendString(b, k.member)
	}
	return b
}

func decodeShareKey(b []byte) (recordKey, error) {
	r := kbin.Reader{Src: b}
	k := shareKey{kind: r.Uint16(), group: r.String()}
	if k.hasMember() {
		k.member = r.String()
	}
	if r.Complete() != nil || len(r.Src) > 0 {
		return nil, fmt.Errorf("%w: key of version %d", errMalformed, k.kind)
	}
	return k, nil
}

func (k shareKey) tombstone() Record { return Record{Key: k.encode()} }

func (k shareKey) record(value []byte) Record { return Record{k.encode(), value} }

func (e *shareEpoch) encode() []byte {
	b := kbin.AppendInt32(newValue(), e.number)
	b = kbin.AppendInt64(b, e.inputHash)
	return endStruct(b)
}

func decodeShareEpoch(b []byte) (e *shareEpoch, err error) {
	err = decodeValue(b, func(r *kbin.Reader) { e = &shareEpoch{number: r.Int32(), inputHash: r.Int64()} }, nil)
	return e, err
}

func (m *shareMember) encode() []byte {
	b := kbin.AppendCompactNullableString(newValue(), m.rack)
	b = kbin.AppendCompactString(b, m.clientID)
	b = kbin.AppendCompactString(b, m.clientHost)
	return endStruct(appendStrings(b, m.topicNames))
}

func decodeShareMember(b []byte) (m *shareMember, err error) {
	err = decodeValue(b, func(r *kbin.Reader) {
		m = &shareMember{
			rack:       r.CompactNullableString(),
			clientID:   r.CompactString(),
			clientHost: r.CompactString(),
			topicNames: sortedUnique(readStrings(r)),
		}
	}, nil)
	return m, err
}

func (a shareAssignment) encode() []byte {
	const stable = 0 // the only member state of a share group
	b := kbin.AppendInt32(newValue(), a.epoch)
	b = kbin.AppendInt32(b, a.previousEpoch)
	b = append(b, stable)
	b = kbin.AppendCompactArrayLen(b, len(a.partitions))
	for _, t := range a.partitions {
		b = kbin.AppendUuid(b, t.Topic)
		b = appendInts(b, t.Partitions)
		b = endStruct(b)
	}
	return endStruct(b)
}

func decodeShareAssignment(b []byte) (a shareAssignment, err error) {
	err = decodeValue(b, func(r *kbin.Reader) {
		a.epoch, a.previousEpoch = r.Int32(), r.Int32()
		r.Int8() // the member state
		a.partitions = readPartitionSet(r).toTarget()
	}, nil)
	return a, err
}

// shareTopicList is one of the three lists of topics in a shareTopicsKey record, in the order of the record.
type shareTopicList int

const (
	// initializingTopics have initializing partitions, or no initialized one. They may also be in the next list.
	initializingTopics shareTopicList = iota
	initializedTopics
	deletingTopics // these have no array of partitions
)

func (list shareTopicList) includes(_ metadata.TopicID, t shareTopic) bool {
	switch list {
	case initializingTopics:
		return len(t.initializing) > 0 || !t.deleting && len(t.initialized) == 0
	case initializedTopics:
		return len(t.initialized) > 0
	default:
		return t.deleting
	}
}

func (ts shareTopics) encode() []byte {
	b := newValue()
	for list := initializingTopics; list <= deletingTopics; list++ {
		ids := ts.idsWhere(list.includes)
		b = kbin.AppendCompactArrayLen(b, len(ids))
		for _, id := range ids {
			b = kbin.AppendUuid(b, id)
			b = kbin.AppendCompactString(b, ts[id].name)
			switch list {
			case initializingTopics:
				b = appendInts(b, ts[id].initializing)
			case initializedTopics:
				b = appendInts(b, ts[id].initialized)
			}
			b = endStruct(b)
		}
	}
	return endStruct(b)
}

func decodeShareTopics(b []byte) (shareTopics, error) {
	ts := shareTopics{}
	err := decodeValue(b, func(r *kbin.Reader) {
		for list := initializingTopics; list <= deletingTopics; list++ {
			for range r.CompactArrayLen() {
				id, t := readShareTopic(r, list)
				if list == initializedTopics {
					t.initializing = ts[id].initializing
				}
				ts[id] = t
			}
		}
	}, nil)
	return ts, err
}

// readShareTopic reads one entry of a list.
func readShareTopic(r *kbin.Reader, list shareTopicList) (metadata.TopicID, shareTopic) {
	id := r.Uuid()
	t := shareTopic{name: r.CompactString()}
	switch list {
	case initializingTopics:
		t.initializing = readInts(r)
	case initializedTopics:
		t.initialized = readInts(r)
	case deletingTopics:
		t.deleting = true
	}
	if !isStrictlyAscending(t.initialized) || !isStrictlyAscending(t.initializing) {
		failReader(r)
	}
	skipTags(r)
	return id, t
}
