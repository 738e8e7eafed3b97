package group

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/group/assignor"
	"github.com/pawlbroker/pawl/broker/group/internal/reconcile"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file encodes and decodes the records of consumer groups in Kafka's flexible format. Each struct
// ends with the number of its tagged fields, followed by the tag, size and bytes of each.
//
// A kbin.Reader remembers a failed read, which decodeValue checks at the end.

// endStruct ends a struct that has no tagged fields.
func endStruct(b []byte) []byte { return append(b, 0) }

// endStructWithTag0 ends a struct whose only tagged field has tag 0.
func endStructWithTag0(b, field []byte) []byte {
	const numFields, tag = 1, 0
	b = append(b, numFields, tag)
	b = kbin.AppendUvarint(b, uint32(len(field)))
	return append(b, field...)
}

// failReader marks the input of r as malformed, by reading past its end.
func failReader(r *kbin.Reader) { r.Span(len(r.Src) + 1) }

// Key versions of the records of consumer groups.
const (
	groupEpochKey        = 3 // the group epoch
	partitionMetadataKey = 4 // topic metadata, which Kafka wrote until 4.1
	memberMetadataKey    = 5 // a member's metadata and subscription
	targetEpochKey       = 6 // the epoch of the target assignment
	targetAssignmentKey  = 7 // a member's target assignment
	currentAssignmentKey = 8 // a member's epoch and current assignment
)

// consumerKey is the key of a record of a consumer group. kind is one of the key versions above, or
// regexKey for the topics that match a regular expression.
type consumerKey struct {
	kind  uint16
	group string
	name  string // a member id, or a regular expression
}

// keyHasName reports whether keys of a kind have a name after the group id.
func keyHasName(kind uint16) bool {
	return kind == memberMetadataKey || kind == targetAssignmentKey || kind == currentAssignmentKey || kind == regexKey
}

func (k consumerKey) encode() []byte {
	b := binary.BigEndian.AppendUint16(make([]byte, 0, 6+len(k.group)+len(k.name)), k.kind)
	b = kbin.AppendString(b, k.group)
	if keyHasName(k.kind) {
		b = kbin.AppendString(b, k.name)
	}
	return b
}

func decodeConsumerKey(b []byte) (recordKey, error) {
	r := kbin.Reader{Src: b}
	k := consumerKey{kind: r.Uint16()}
	k.group = r.String()
	if keyHasName(k.kind) {
		k.name = r.String()
	}
	if r.Complete() != nil || len(r.Src) > 0 {
		return nil, fmt.Errorf("%w: key of version %d", errMalformed, k.kind)
	}
	return k, nil
}

func (k consumerKey) tombstone() Record { return Record{Key: k.encode()} }

func (k consumerKey) record(value []byte) Record { return Record{k.encode(), value} }

// newValue starts a value with its version, an int16 of 0. The caller appends the fields, and then the
// tagged fields.
func newValue() []byte { return make([]byte, 2, 64) }

// groupEpochValue is a ConsumerGroupMetadataValue: the group epoch, and the hash of the subscribed topics'
// metadata. Kafka 4.1 added the hash, as tagged field 0.
type groupEpochValue struct {
	epoch int32
	hash  int64
}

func (v groupEpochValue) encode() []byte {
	b := kbin.AppendInt32(newValue(), v.epoch)
	if v.hash == 0 {
		return endStruct(b)
	}
	return endStructWithTag0(b, kbin.AppendInt64(nil, v.hash))
}

func decodeGroupEpochValue(b []byte) (v groupEpochValue, err error) {
	err = decodeValue(b, func(r *kbin.Reader) {
		v.epoch = r.Int32()
	}, func(tag uint32, r *kbin.Reader) {
		if tag == 0 {
			v.hash = r.Int64()
		}
	})
	return v, err
}

func encodeEpochValue(epoch int32) []byte { return endStruct(kbin.AppendInt32(newValue(), epoch)) }

func decodeEpochValue(b []byte) (epoch int32, err error) {
	err = decodeValue(b, func(r *kbin.Reader) { epoch = r.Int32() }, nil)
	return epoch, err
}

// encodeMetadata returns a ConsumerGroupMemberMetadataValue.
func (m *consumerMember) encodeMetadata() []byte {
	b := kbin.AppendCompactNullableString(newValue(), m.instance)
	b = kbin.AppendCompactNullableString(b, m.rack)
	b = kbin.AppendCompactString(b, m.clientID)
	b = kbin.AppendCompactString(b, m.clientHost)
	b = appendStrings(b, m.topicNames)
	b = kbin.AppendCompactString(b, m.regex)
	b = kbin.AppendInt32(b, m.rebalanceTimeoutMillis)
	b = kbin.AppendCompactNullableString(b, m.assignor)
	if m.classic == nil {
		return endStruct(b)
	}
	// The metadata of a classic member is tagged field 0.
	field := []byte{1} // the nullable struct is present
	field = kbin.AppendInt32(field, m.classic.sessionTimeoutMillis)
	field = kbin.AppendCompactArrayLen(field, len(m.classic.protocols))
	for _, p := range m.classic.protocols {
		field = kbin.AppendCompactString(field, p.Name)
		field = kbin.AppendCompactBytes(field, p.Metadata)
		field = endStruct(field)
	}
	field = endStruct(field)
	return endStructWithTag0(b, field)
}

// decodeMetadata sets m's metadata from a ConsumerGroupMemberMetadataValue.
func (m *consumerMember) decodeMetadata(b []byte) error {
	m.classic = nil
	err := decodeValue(b, func(r *kbin.Reader) {
		m.instance = r.CompactNullableString()
		m.rack = r.CompactNullableString()
		m.clientID = r.CompactString()
		m.clientHost = r.CompactString()
		m.topicNames = readStrings(r)
		m.regex = ""
		if regex := r.CompactNullableString(); regex != nil {
			m.regex = *regex
		}
		m.rebalanceTimeoutMillis = r.Int32()
		m.assignor = r.CompactNullableString()
	}, func(tag uint32, r *kbin.Reader) {
		// Tag 0 is the metadata of a classic member, a nullable struct whose first byte is negative for
		// null.
		if tag != 0 {
			return
		}
		if marker := r.Int8(); marker < 0 {
			return
		}
		m.classic = readClassicMetadata(r)
	})
	m.topicNames = sortedUnique(m.topicNames)
	return err
}

func readClassicMetadata(r *kbin.Reader) *classicMetadata {
	classic := &classicMetadata{sessionTimeoutMillis: r.Int32()}
	for range r.CompactArrayLen() {
		p := kmsg.JoinGroupRequestProtocol{Name: r.CompactString(), Metadata: slices.Clone(r.CompactBytes())}
		skipTags(r)
		classic.protocols = append(classic.protocols, p)
	}
	skipTags(r)
	return classic
}

// encodeCurrentAssignment returns a ConsumerGroupCurrentMemberAssignmentValue, with the assignment epochs
// of KIP-1251.
func (m *consumerMember) encodeCurrentAssignment() []byte {
	b := kbin.AppendInt32(newValue(), m.epoch)
	b = kbin.AppendInt32(b, m.previousEpoch)
	b = append(b, byte(m.state))
	b = m.assigned.encode(b)
	b = m.revoking.encode(b)
	return endStruct(b)
}

func (m *consumerMember) decodeCurrentAssignment(b []byte) error {
	return decodeValue(b, func(r *kbin.Reader) {
		m.epoch = r.Int32()
		m.previousEpoch = r.Int32()
		m.state = reconcile.State(r.Int8())
		m.assigned = readPartitionSet(r)
		m.revoking = readPartitionSet(r)
	}, nil)
}

// encode appends the set as an array of topics. Each has its id, its partitions and, as tagged field 0,
// their assignment epochs.
func (set partitionSet) encode(b []byte) []byte {
	b = kbin.AppendCompactArrayLen(b, len(set))
	for _, t := range set {
		b = kbin.AppendUuid(b, t.topic)
		b = appendInts(b, t.partitions)
		b = endStructWithTag0(b, appendInts(nil, t.epochs))
	}
	return b
}

// readPartitionSet is the inverse of partitionSet.encode. It also reads a target assignment, which has the
// same format without the epochs.
func readPartitionSet(r *kbin.Reader) partitionSet {
	n := r.CompactArrayLen()
	var set partitionSet
	for range n {
		t := assignedTopic{topic: r.Uuid(), partitions: readInts(r)}
		eachTag(r, func(tag uint32, r *kbin.Reader) {
			if tag == 0 {
				t.epochs = readInts(r)
			}
		})
		if len(t.epochs) != len(t.partitions) {
			t.epochs = make([]int32, len(t.partitions)) // all 0; Kafka before 4.3 writes no epochs
		}
		if !r.Ok() {
			return nil
		}
		set = append(set, t)
	}
	return set.normalized()
}

// encodeTarget returns a ConsumerGroupTargetAssignmentMemberValue.
func encodeTarget(a assignor.Assignment) []byte {
	b := kbin.AppendCompactArrayLen(newValue(), len(a))
	for _, t := range a {
		b = kbin.AppendUuid(b, t.Topic)
		b = appendInts(b, t.Partitions)
		b = endStruct(b)
	}
	return endStruct(b)
}

func decodeTarget(b []byte) (a assignor.Assignment, err error) {
	var set partitionSet
	err = decodeValue(b, func(r *kbin.Reader) { set = readPartitionSet(r) }, nil)
	return set.toTarget(), err
}

// encode returns a ConsumerGroupRegularExpressionValue.
func (resolved *resolvedRegex) encode() []byte {
	b := appendStrings(newValue(), resolved.topics)
	b = kbin.AppendInt64(b, resolved.version)
	b = kbin.AppendInt64(b, resolved.timestamp)
	return endStruct(b)
}

func decodeResolvedRegex(b []byte) (*resolvedRegex, error) {
	var resolved resolvedRegex
	err := decodeValue(b, func(r *kbin.Reader) {
		resolved.topics = readStrings(r)
		resolved.version = r.Int64()
		resolved.timestamp = r.Int64()
	}, nil)
	resolved.topics = sortedUnique(resolved.topics)
	return &resolved, err
}

// decodeValue reads a value: its version, fields, and tagged fields.
func decodeValue(b []byte, readFields func(*kbin.Reader), readTag func(uint32, *kbin.Reader)) error {
	r := &kbin.Reader{Src: b}
	if version := r.Int16(); r.Ok() && version != 0 {
		return fmt.Errorf("%w: value of version %d", errUnknownRecord, version)
	}
	readFields(r)
	eachTag(r, readTag)
	if r.Complete() != nil || len(r.Src) > 0 {
		return fmt.Errorf("%w: value of %d bytes", errMalformed, len(b))
	}
	return nil
}

// eachTag calls readField, if it is not nil, for each tagged field. readField may leave part of a field
// unread, but reading past the field's end makes r fail.
func eachTag(r *kbin.Reader, readField func(uint32, *kbin.Reader)) {
	for n := r.Uvarint(); n > 0 && r.Ok(); n-- {
		tag := r.Uvarint()
		size := r.Uvarint()
		if uint64(size) > uint64(len(r.Src)) {
			failReader(r)
			return
		}
		field := kbin.Reader{Src: r.Span(int(size))}
		if readField != nil {
			readField(tag, &field)
			if !field.Ok() {
				failReader(r)
			}
		}
	}
}

func skipTags(r *kbin.Reader) { eachTag(r, nil) }

func appendInts(b []byte, list []int32) []byte {
	b = kbin.AppendCompactArrayLen(b, len(list))
	for _, i := range list {
		b = kbin.AppendInt32(b, i)
	}
	return b
}

func readInts(r *kbin.Reader) []int32 {
	n := r.CompactArrayLen()
	if n < 0 { // a null array
		return nil
	}
	const int32Bytes = 4
	if int(n) > len(r.Src)/int32Bytes {
		failReader(r)
		return nil
	}
	list := make([]int32, n)
	for i := range list {
		list[i] = r.Int32()
	}
	return list
}

func appendStrings(b []byte, list []string) []byte {
	b = kbin.AppendCompactArrayLen(b, len(list))
	for _, s := range list {
		b = kbin.AppendCompactString(b, s)
	}
	return b
}

func readStrings(r *kbin.Reader) []string {
	var list []string
	for range r.CompactArrayLen() {
		list = append(list, r.CompactString())
		if !r.Ok() {
			return nil
		}
	}
	return list
}

// sortedUnique returns a sorted copy without duplicates. It also copies the strings, which
// share the buffer of the whole request.
func sortedUnique(list []string) []string {
	if len(list) == 0 {
		return nil
	}
	list = slices.Clone(list)
	slices.Sort(list)
	list = slices.Compact(list)
	for i, s := range list {
		list[i] = strings.Clone(s)
	}
	return list
}

func compareTopics(a, b metadata.TopicID) int { return slices.Compare(a[:], b[:]) }
