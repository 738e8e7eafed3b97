package group

// This file encodes and decodes the records of share groups, in Kafka's formats.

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

// stateEpochKey is the key of the shard's last state epoch. It is the epoch record of the empty group id,
// which no share group has.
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
	return endStruct(kbin.AppendInt64(kbin.AppendInt32(newValue(), e.number), e.inputHash))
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
		m = &shareMember{rack: r.CompactNullableString(), clientID: r.CompactString(), clientHost: r.CompactString(), topicNames: sortedUnique(readStrings(r))}
	}, nil)
	return m, err
}

func (a shareAssignment) encode() []byte {
	const stable = 0 // the only member state of a share group
	b := kbin.AppendInt32(newValue(), a.epoch)
	b = kbin.AppendInt32(b, a.previousEpoch)
	b = kbin.AppendCompactArrayLen(append(b, stable), len(a.partitions))
	for _, t := range a.partitions {
		b = endStruct(appendInts(kbin.AppendUuid(b, t.Topic), t.Partitions))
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

// encode returns the value's three lists: the initializing, initialized and deleting topics. A topic is
// initializing until its first partition is initialized. Its entry in that list has no partitions, since the
// members' subscriptions say which are needed.
func (ts shareTopics) encode() []byte {
	b := newValue()
	appendList := func(hasPartitions bool, match func(metadata.TopicID, shareTopic) bool) {
		ids := ts.idsWhere(match)
		b = kbin.AppendCompactArrayLen(b, len(ids))
		for _, id := range ids {
			b = kbin.AppendCompactString(kbin.AppendUuid(b, id), ts[id].name)
			if hasPartitions {
				b = appendInts(b, ts[id].initialized)
			}
			b = endStruct(b)
		}
	}
	appendList(true, func(_ metadata.TopicID, t shareTopic) bool { return !t.deleting && len(t.initialized) == 0 })
	appendList(true, func(_ metadata.TopicID, t shareTopic) bool { return len(t.initialized) > 0 })
	appendList(false, func(_ metadata.TopicID, t shareTopic) bool { return t.deleting })
	return endStruct(b)
}

func decodeShareTopics(b []byte) (shareTopics, error) {
	ts := shareTopics{}
	err := decodeValue(b, func(r *kbin.Reader) {
		const initializing, initialized, deleting = 0, 1, 2
		for list := initializing; list <= deleting; list++ {
			for range r.CompactArrayLen() {
				id, t := r.Uuid(), shareTopic{name: r.CompactString(), deleting: list == deleting}
				switch list {
				case initializing:
					readInts(r)
				case initialized:
					t.initialized = readInts(r)
				}
				if !isStrictlyAscending(t.initialized) {
					failReader(r)
				}
				skipTags(r)
				ts[id] = t
			}
		}
	}, nil)
	return ts, err
}
